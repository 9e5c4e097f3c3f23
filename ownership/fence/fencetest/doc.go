// Package fencetest is the conformance suite for the contract in package fence. Run it against your own fence; see the
// example of [Run].
//
// The suite sees a fence as a [Place], with one [Writer] per owner. Each write applies a named effect, and the place
// counts how often each effect was applied. A fence can decline a [Capability] that it lacks.
//
// Every test records the verdicts and compares them with the counts after all late requests have arrived: an accepted
// write appears once, a stale or unapplied write never, and an operation at most once. Tests wait for conditions or use
// virtual time, so they do not depend on the machine's speed.
package fencetest
