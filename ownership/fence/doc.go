// Package fence defines how a data store checks fencing tokens.
//
// A lease cannot stop a paused process from writing when it resumes. The store can: it keeps the highest token
// that it has accepted and refuses lower ones.
//
// # The contract
//
//  1. The store keeps the highest accepted token. That value never decreases, expires or is deleted.
//  2. A new owner installs its token before it reads. Otherwise it could miss a late write of the previous owner.
//     Installing needs a higher or equal token.
//  3. The token check and the write are one atomic step.
//  4. The current token may write any number of times. A write with a lower token is [Stale] and changes nothing.
//  5. A write with an operation id takes effect once within the store's retention time. The id is recorded
//     atomically with the write. A repeat with the current token is a [Duplicate]. A repeat with a lower token is
//     [Stale], and [StaleError] says whether the operation had been applied.
//  6. An unknown outcome is reported as [Unknown], and is resolved before the next write is sent.
//  7. All tokens that one fence sees come from one resource of one backend. Tokens of different resources are not
//     comparable.
//
// Tenure's fences for Cassandra, SQL and object stores go further: if two tenures have one token, they tell them apart by their
// [Stamp], and end the earlier one. The contract does not require that. TakeOverAs has no tenure to end, so its caller must stop at
// an error that is not recoverable.
//
// The error is nil only if the verdict is [Accepted] or [Duplicate]. An error does not show that the write had no effect: the verdict
// can be [Unknown], and a Cassandra journal can return Accepted with cassandra.ErrNotVisible.
//
// To fence another store, see this package's example, and test it with package fencetest.
package fence
