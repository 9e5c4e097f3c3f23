// Package ownershiptest is the conformance suite for implementations of [ownership.Ownership].
//
// To test a [lease.Store], use [OverStore]. Any other adapter provides its own [Process] values, and lists the
// capabilities that it lacks in Harness.Declines. See the examples of [Run].
//
// Each test's comment states its rule or names the public bug report that it reproduces, and reports.go
// maps the reports to the tests. Every test also checks that transitions are legal, that no two tenures of a
// resource are Held at once, and that tokens increase.
//
// An adapter with a queue of waiters sets Harness.Queue, which adds the tests of order, starvation, and cancelled or
// dead waiters.
//
// With VirtualTime the tests run under testing/synctest. Otherwise they wait for conditions.
//
// [lease.Store]: https://pkg.go.dev/github.com/tenure-go/tenure/ownership/lease#Store
package ownershiptest
