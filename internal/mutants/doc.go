// Package mutants breaks the library on purpose, one rule at a time, and proves
// that a test notices. It has no code of its own: the list is in its tests, and
// README.md is made from it.
//
// Each variant is an overlay (go test -overlay), so no seam for it is in the code.
// Compiling them all takes minutes, so they run only with
//
//	.ci/run full mutants
package mutants
