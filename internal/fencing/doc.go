// Package fencing groups what the fences share. Package ownership/fence has their contract.
//
//   - groupcommit queues the writes of one writer, and commits them in batches.
//   - flow limits the data in flight to what the network delivers.
//   - writeguard stops the writes of a shard's requests while its state may differ from the stored data, and ends a tenure that
//     has a rival with the same token.
package fencing
