// Package mutants removes one rule of the library at a time, and checks that a test fails. Its test files list the mutants, each
// with the tests that must catch it. A build error or a timeout does not count as caught.
//
// A rule gets a mutant if it prevents a wrong result, a loss, a leak or two owners. Wrong results include a verdict, status or
// remedy that misleads an operator, and leaks include a lock or partition that stays stuck for good. Each rule of a Spin model
// gets a mutant too.
//
// Tuning and wording get none: speed, request counts, backoff, placement, how soon something recovers, and the texts of errors and logs.
//
// Each mutant is an overlay (go test -overlay), so the library needs no hook for it.
//
//	.ci/run mutants:lease  one group
//	.ci/run mutants        all
package mutants
