// Package ownership provides leader election and distributed locks with fencing tokens. One process at a time owns
// a named resource. An adapter, such as package cassandra or kafka, stores the ownership.
//
//	func lead(ctx context.Context, own ownership.Ownership, serve func(context.Context, ownership.Token) error) error {
//		return ownership.Run(ctx, own, "leader", func(ctx context.Context, t *ownership.Tenure) error {
//			return serve(ctx, t.Token()) // until ctx is cancelled; every write carries the token
//		})
//	}
//
// [Run] acquires the resource, cancels the work when ownership is in doubt, and acquires it again after a loss.
// If the work keeps failing, Run lets another process try. For a single critical section, use [WithLock], which calls
// the work at most once:
//
//	func migrate(ctx context.Context, own ownership.Ownership, work func(context.Context, *ownership.Tenure) error) error {
//		_, err := ownership.WithLock(ctx, own, "migration", time.Minute, work) // waits for up to a minute
//		return err
//	}
//
// Package shard balances many resources over the replicas of a service, and package schedule runs periodic jobs.
//
// # What applications call
//
//   - [Run], [WithLock], [TryWithLock], [WithLocks] or the methods of an [Ownership], to acquire a resource.
//   - The methods of the [Tenure], to read its token, follow its state and release it.
//   - [Timing] and [Hooks], in the configuration of an adapter.
//   - The Err variables, to examine an error, and [Recoverable], to make Run retry one of your own.
//
// The Ownership comes from cassandra.Open or kafka.Open, or from memory.New in a test. The last section lists the
// names that are meant for adapters, such as [Driver].
//
// # Fencing
//
// A lease cannot stop a paused process from writing when it resumes, and no check before the write helps if the
// pause follows the check. So every grant has a [Token] that is higher than all earlier ones. A fence stores the
// highest token next to the data and refuses lower ones, atomically with the write. See package fence.
//
// # States
//
// A [Tenure] is one continuous period of ownership, by one owner, with one token.
//
//	               Released
//	                  ▲
//	                  │
//	Acquiring ─────▶ Held ◀─────▶ Suspect
//	    │             │              │
//	    │             ▼              │
//	    └──────────▶ Lost ◀──────────┘
//
// Only Held permits work; see [State]. If a Suspect tenure is Held again, it has the same token, and cached state is still valid.
// Resolve writes with an unknown outcome before the next write. After Lost, discard cached state.
//
// [Tenure.Context] is cancelled when the tenure leaves Held, with a *[NotHeldError] as its cause. The grant is
// released when the work has ended. Work that ignores its context delays the release until its safe deadline, and
// no longer. After Close or a rebalance, renewals extend that deadline to the end of Timing.Drain.
//
// # Deadlines
//
// The backend keeps a session for one TTL after a renewal. The owner stops earlier, counting from before it sent
// the renewal:
//
//	safe deadline = sent + TTL − granularity − clock skew − margin
//
// After the safe deadline a tenure is Suspect, and after sent + TTL + Grace it is Lost; see [Timing]. Neither
// needs the network: a timer fires, and every method checks the clock first. On Linux that clock also runs during
// a system suspend. Timers do not, so after a suspend a select on Done may wake up to one renewal interval late,
// while State, Ensure and the context's Err are correct at once.
//
// # Failures
//
//   - The process crashes: its resources are free after about one TTL, 15 s by default. Close frees them at once.
//   - A virtual machine is started twice from one snapshot: both clones hold the same token. Restart the service
//     after a restore. Package lease ends one clone's session at its next renewal.
//   - The work hangs: set [Timing].Stall and call [Tenure.Progress].
//
// Errors match one of the Err variables with errors.Is, or are a context's error. [*NotHeldError], [*HeldError]
// and [*InvalidError] carry details.
//
// # Monitoring
//
// [Hooks] receive events, and [NewLogHook] writes them to log/slog. An [Observer] lists owners from another process.
//
// # Limits
//
//   - Each grant costs a consensus round. Own a shard for hours, not a record for milliseconds. If one conditional
//     write is enough, use that.
//   - If a resource cannot check a token, a short TTL, [Tenure.Ensure] and [ExitOnLoss] make a late write rare,
//     but not impossible.
//   - Waiters are served in order of arrival, except in Kafka's slot mode (Slots or Topics), where the group chooses the owner.
//
// # What adapters call
//
// This section is only for the author of a new backend. If the store has compare-and-set, TTLs and linearizable reads,
// implement lease.Store. Any other backend implements [Ownership] with these:
//
//   - [NewDriver] creates a tenure, and its [Driver] changes the tenure's state.
//   - [Timing.WithDefaults] and [Timing.Validate] prepare the timing. [Timing.Safe] and [Timing.End] compute the
//     deadlines of a renewal.
//   - [CheckResource] and [CheckOwner] validate names, and [NewOwner] identifies the process.
//   - [Invalid] builds the error for bad input.
//   - [Each] sends an event to the hooks.
//
// A fence calls [Tenure.CanCommit] before each write. Package ownershiptest is the conformance suite for adapters.
package ownership
