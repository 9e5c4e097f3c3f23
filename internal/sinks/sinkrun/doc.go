// Package sinkrun runs a sink: it is the partition.Target that stores positions in a database. Packages sink and sqlsink supply
// the [Database], so this package must import no database driver.
//
// # The start of a partition
//
// [Sink.Run], in sink.go, starts a Worker. For each tenure, that runs a partition.Loop, which calls Load in target.go. Load takes
// these steps, each in one file:
//
//  1. target.go takes the partition over, and reads its stored position.
//  2. disagreement.go compares that position with what the group has committed. It asks returned.go whether the sink has run
//     under another name since, and reset.go whether an operator has reset the group.
//  3. open_reader.go chooses the position to start from. Without a stored one, it asks other_groups.go whether the group was renamed.
//     A sinkpos.Tracker then returns the Reader at that position.
//  4. change.go compares the position with the log. A change blocks the partition until the program or an operator accepts it.
//
// # The way of a record
//
// The Loop then calls Run in write.go. That starts the Reader unless a change blocks it, and passes its records to [Store.Write],
// which calls the user's function and commits its result with the new position. The Store passes a record that fails to [Sink.Reject].
//
// Meanwhile, audit.go checks that the database still has the committed positions, and activity.go tells a slow write from an outage.
package sinkrun
