// Package testing groups the tests that span packages, and the helpers of all tests. Only tests import them.
//
//   - mutants removes one rule at a time, and checks that a test fails.
//   - models has the Spin models of the protocols.
//   - recoverysweep checks in virtual time that a leader, a shard set and a sink recover from slow Cassandra nodes.
//   - cirunner tests the scripts in .ci and checks the promised names, and layers checks the direction of imports.
//   - shardtest and guardtest are the conformance suites of shard backends and of write guards.
//   - testutil has the checks, waits and sizes that all tests share.
//   - slowlink is a proxy with delay and bandwidth, outage is a failing dependency, and overload asks for a lock too often.
//   - cqlbackup copies tables, drivertest builds values of gocql, and sessionfiletest simulates the exit of a process.
package testing
