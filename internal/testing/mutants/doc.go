// Package mutants removes one rule of the library at a time, and checks that a test fails. Its test files list the mutants, each
// with the tests that must catch it. A build error or a timeout does not count as caught.
//
// Each mutant is an overlay (go test -overlay), so the library needs no hook for it.
//
//	.ci/run changed BASE        the mutants whose code, definition or tests have changed
//	.ci/run full mutants:lease  one group
//	.ci/run full mutants        all
package mutants
