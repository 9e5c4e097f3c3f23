// Package integration is the root of the module that holds everything that needs real servers. It is a module of its own
// so that a user of the library does not load what only its tests use.
//
// Its tests run with
//
//	go test -p 1 ./...
//
// from this folder: -p 1, because each package starts servers of its own. See package cluster for where the servers come
// from, and for the variables that give others.
//
// # Folders
//
//   - Tools: cluster starts servers and faults them, faultproxy faults single requests, and child builds and runs test programs.
//   - Cassandra: cassandra, fence, journal, schema, hostile, gocqlv2, and endtoend for the demo. Kafka: kafka.
//   - Single features: locks, shard, schedule, state, outbox, sink, sqlfence, s3fence, cli, metrics and recipes.
//   - safety checks linearizability, and blame checks which errors of real clients make Workers and sinks reject a record.
//   - upgrade runs the previous release beside current processes, and current ones on the data of every release.
//   - maintenance moves and replaces servers, versions runs older ones, and secured uses the documented grants and rotates secrets.
//   - monitoring checks logs, alerts and the dashboard. quickstart runs the manual's first examples, and compose the demo in containers.
//   - healing, slow and throughput compare Tenure with the plain drivers in outages, on slow links and at full speed. They need a quiet
//     machine.
package integration
