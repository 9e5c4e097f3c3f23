// Package adapter groups what the Cassandra and Kafka adapters use to grant ownership. The fences use its first two packages
// too.
//
//   - ctxutil has the context helpers, and the timeout that grows on a slow server.
//   - hookutil has the default hooks, the reports of trouble and the time limit of Close.
//   - waitline orders a process's Acquire calls for each resource.
//   - hint stores advisory records, and failingleader is the hint that reports a failing leader to the command.
//   - sessionfile proves that a process has exited, after which each adapter's session_file.go ends its sessions. It reads the
//     state of processes with procgroup.
//   - readyprobe lets an adapter tell the readiness handler what its sessions do not show.
package adapter
