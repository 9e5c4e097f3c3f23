// Package containertest starts one real Cassandra node or Kafka broker in a container, for a service's tests. It
// creates Tenure's tables or topics, and the service's keyspace or topics.
//
// The examples of [StartCassandra] and [StartKafka] show complete tests.
//
// The package needs an engine that testcontainers-go supports, such as Docker or Podman. It runs the images cassandra:5.0.9
// and apache/kafka:4.4.0 with shorter start-up delays. A start takes seconds, so start one server in TestMain and
// give each test its own resource names.
//
// To test how a service handles doubt, loss and takeover, use package ownership/memory. To test without a container,
// use cassandra/cqlfake and kfake. This package is a separate module, so the others do not depend on
// testcontainers-go.
//
// # Settings
//
// Each Start function takes testcontainers-go options, and applies them last. The Image example of [StartCassandra]
// selects another version.
//
// Ports are published on 127.0.0.1 only. For a remote engine, change the binding with
// testcontainers.WithHostConfigModifier.
//
// If the tests run in a container, testcontainers-go connects to ports at the gateway's address. Set
// TESTCONTAINERS_HOST_OVERRIDE=127.0.0.1 if that container runs the engine or uses the host's network. If it only
// mounts the Docker socket, set the variable to the host's address, such as 172.17.0.1, and publish the ports on
// that address.
//
// If the reaper's image is unavailable, set TESTCONTAINERS_RYUK_DISABLED=true. A killed test process then leaves its
// containers behind.
package containertest
