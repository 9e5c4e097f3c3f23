// Demo moves money while things go wrong. Payments come from a Kafka topic; workers,
// each a process of its own, credit them to accounts in Cassandra. Whoever owns a
// partition of the topic does so, under a fencing token. Workers are frozen, killed and
// cut off from the network, always in the middle of a write, and others take over. In
// the end every payment and every balance is looked at: with the fence all is there,
// once. With --unfenced the late writes land, and money is gone.
//
//	go run ./cmd/demo                                  needs nothing but Go
//	go run ./cmd/demo --unfenced                       the damage
//	go run ./cmd/demo --stay                           run rounds until Ctrl-C
//	go run ./cmd/demo --kafka 10.0.0.1:9092 --cassandra 10.0.0.2    on real servers
//
// # How it is built
//
// The parent makes the payments, the trouble and the audit; it owns nothing. Workers run
// package sink, or, without a fence, what most services do (unfenced.go). Both speak the
// messages of protocol.go, as JSON lines over the worker's stdin and stdout. Without
// --kafka and --cassandra the parent also serves both protocols on loopback, by kfake
// and cqlfake; nothing else differs, but that brokers ask for longer sessions.
//
// A worker's connections go through a [relay] in the parent, whose [wire] can hold what
// they carry. That is how a write can be under way while its sender is frozen or dead.
//
// With --workers they run elsewhere instead, as in compose/, and come to the parent by TCP
// (remote.go). Nobody makes trouble there but who runs them; see [session.host].
//
// A worker is frozen as a whole process: by SIGSTOP, on Windows by what debuggers
// use. None outlives the parent, however that ends: see [nursery].
//
// What happens is noted on a [board]. The terminal, the [page] and the report show it.
// Tokens are shown as what they have above the run's first.
//
// # Exit status
//
//	0    it came out as it must: clean with the fence, with damage without
//	1    it did not
//	2    bad usage; all faults are named at once
//	3    it could not be played: no server, wrong credentials
//	130  ended by SIGINT (143: SIGTERM, 129: SIGHUP)
package main
