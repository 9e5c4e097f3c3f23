// Package lease implements [ownership.Ownership] over any [Store] that has compare-and-set, a time to live (TTL)
// and linearizable reads. Package cassandra uses it. Applications need this package only for the extra methods of
// [Ownership], or to write an adapter for another store.
//
// # Sessions and grants
//
// A process has one session: a row with a TTL, which one goroutine renews. A grant is a row that assigns a
// resource to a session. Grants have no TTL and are valid as long as their session, so one small renewal covers
// any number of resources.
//
// Resources are stored in buckets. Each bucket has a token counter, its fence, which is never deleted. A claim
// raises the fence and writes its grants in one atomic step, and the new value is their token. A process has
// at most one write in flight per bucket.
//
// On the store of package cassandra, a token also exceeds the time in Unix microseconds, so tokens keep rising after a loss of
// data. On any other store they count from 1. That includes a wrapper that has only the methods of [Store].
//
// # Waiting
//
// The stores of packages cassandra and memory keep a queue of waiting processes for each resource. Acquire serves them
// in order of arrival, and a holder that asks again goes to the back. The calls of one process share its place, first
// in, first out; over any other store, only that order is kept. The queue is advisory: only a claim grants, so a wrong or
// unavailable queue costs order and never exclusion. A call that gives up passes the place to the process's next call, so
// a lock keeps its rate while the excess calls time out. For 5 s after that, a call that has used half of its timeout can be
// overtaken by a later call of its process.
//
// A cancelled waiter leaves at once. A dead one delays one handover by a second, or by 4 · PollEvery if that is longer.
// All dead waiters behind it add at most 4 s. A waiter that was skipped but is alive keeps its place, and gets up to
// four times as long.
//
// # Cloned processes
//
// A virtual machine that is started twice from one memory snapshot has the same session and tokens twice. Each
// renewal includes a random number, so the clone that renews second loses its session. Until then (one renewal
// interval and one request, or its safe deadline if it cannot reach the store) a fence that compares only tokens
// accepts both clones; the fence of package cassandra refuses one. One clone can also release what the other
// holds, and the loser's grants stay taken while the winner runs. Restart a service after restoring its machine,
// before it can reach the network.
package lease

// The rest of this file describes the algorithm.
//
// # Takeover
//
// An expired session is not enough to free its grants: server clocks differ, and a renewal that started before the
// expiry may still be applied. A claimant first writes a death certificate, a session row that makes every later
// renewal fail, and then claims. A takeover costs one certificate per dead process.
//
// A session that has lost its TTL, as in a copy of the store, gets the certificate of a forced revocation.
//
// # Unknown outcomes
//
// A compare-and-set that times out may have been applied, or may be applied later. The package resolves it with a
// linearizable read: a renewal by its sequence number, and a claim by its attempt id, never by owner name. If the
// caller stops waiting for a claim, a background goroutine releases the claim or invalidates it, because no other
// process removes a live session's grant.
//
// # Contention
//
// The store of package cassandra promises monotonic plain reads. On it, Holder, Watch and TryAcquire use those reads, and
// processes that compete for one row pause between their attempts. Holder and Watch confirm by a linearizable read that a session
// has expired. Any other store gets only linearizable reads.
