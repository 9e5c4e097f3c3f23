// Package storetest is the conformance suite for implementations of [lease.Store]. Call [Run] on a new store, and then
// test package lease on top of it with package ownershiptest.
package storetest
