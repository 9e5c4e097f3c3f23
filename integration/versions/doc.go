// Package versions tests every supported server version on a single node.
//
// TestVersions runs the lease store and shard conformance suites, a transactional Worker with refused outputs, Kafka locks and every sink layout.
package versions
