package ownership

import "time"

// Hook is a value that implements one or more of the Hook interfaces, such as [HookTransition].
//
// Hooks run synchronously, in event order per tenure or session, so renewals and calls of State wait for them. A
// hook must return quickly and must not panic. It may call the tenure's methods, but it must call Close from a new
// goroutine, and Release from a new goroutine or with a cancelled context.
type Hook any

// Hooks is a list of hooks. Each event goes to every hook that implements its interface. A constructor logs a warning about
// a value that implements none, such as a plain func.
//
// In the configuration of a backend or fence, nil logs the warnings of [NewLogHook] to slog.Default(). Any other list
// replaces that default, and an empty one, Hooks{}, logs nothing.
type Hooks []Hook

// HookTransition is called for every change of a tenure's state, after the work's context was cancelled. On Kafka it
// is not called for a claim that a rebalance or Close withdraws before it is Held.
type HookTransition interface {
	OnTransition(Transition)
}

// Transition is one change of a tenure's state.
type Transition struct {
	Tenure    *Tenure
	From, To  State
	Cause     error         // nil when To is Held
	Remaining time.Duration // until the safe deadline; negative once it has passed
	InState   time.Duration // how long the tenure was in From
}

// HookClaim is called for every claim that was sent, whatever its outcome.
type HookClaim interface {
	OnClaim(ClaimEvent)
}

// ClaimEvent is one attempt to acquire resources.
type ClaimEvent struct {
	Resources []string
	Owner     Owner
	Token     Token // 0 unless applied
	Outcome   Outcome
	Latency   time.Duration
	Err       error
}

// HookRenewal is called for every renewal request of a session. On Kafka it is not called for the brief refusals of a
// healthy cluster, such as those during a rebalance.
type HookRenewal interface {
	OnRenewal(RenewalEvent)
}

// RenewalEvent describes one attempt to renew a session. If its Outcome is NotApplied, an earlier attempt may still have applied.
type RenewalEvent struct {
	Session   string
	Owner     Owner
	Outcome   Outcome
	Latency   time.Duration // of this request
	Remaining time.Duration // until the session's safe deadline, after this renewal
	Tenures   int           // how many tenures the session has
	Err       error
}

// HookSession is called when a session opens or ends.
type HookSession interface {
	OnSession(SessionEvent)
}

// SessionEvent is the start or the end of a session.
type SessionEvent struct {
	Session string
	Owner   Owner
	Open    bool  // false: it ended
	Cause   error // why it ended; nil for an orderly Close
}

// HookUnknown is called when a request's outcome is unknown, and again when it is resolved. The second call may be
// missing if the caller's context ends first.
type HookUnknown interface {
	OnUnknown(UnknownEvent)
}

// UnknownEvent is an unknown outcome, or its resolution.
type UnknownEvent struct {
	Op       string // open, renew, kill, claim, release, move fence, close, revoke; or fence.OpTakeOver, fence.OpWrite
	Resource string // or bucket; empty for sessions
	Err      error
	Resolved Outcome // Unknown until the outcome is resolved
}

// HookRestore is called while a kafka.Worker reads a partition's state from its changelog: at the start, every 5 s while the read
// advances, and at its end. Failures go to OnTrouble.
type HookRestore interface {
	OnRestore(RestoreEvent)
}

// RestoreEvent is the progress of one restore.
type RestoreEvent struct {
	Group, Resource string
	Offset, End     int64 // in the changelog
	Keys            int
	Bytes           int64 // as kafka.WorkerConfig.MaxStateBytes counts them
	Elapsed         time.Duration
	Done            bool
}

// HookStateSize is called every 10 s for each partition of a kafka.Worker with state.
type HookStateSize interface {
	OnStateSize(StateSizeEvent)
}

// StateSizeEvent gives the size of a partition's state, as kafka.WorkerConfig.MaxStateBytes counts it.
type StateSizeEvent struct {
	Group, Resource string
	Bytes           int64
	// TimerDelay is how long the partition's earliest timer is overdue. It is 0 if none is, and until the state is restored.
	TimerDelay time.Duration
}

// HookLag receives the lag of each partition that a Kafka Worker or sink owns, every 10 seconds and soon after each start or retry of
// its work. That continues for a partition that was given up after a failure, and the lag is 0 once it has another owner.
type HookLag interface{ OnLag(LagEvent) }

// LagEvent gives the number of offsets between a partition's committed or stored position and the end of its log.
type LagEvent = struct {
	Group, Topic string
	Partition    int32
	Lag          int64
}

// HookGroupLag is called every 10 s by each kafka.Worker and sink, even if it owns no partition.
type HookGroupLag interface {
	OnGroupLag(GroupLagEvent)
}

// GroupLagEvent describes all partitions of a consumer group, including those without an owner and those of consumers without
// Tenure. A Worker that stores its own offsets leaves out the partitions of other Workers.
type GroupLagEvent struct {
	Group string
	// Lag is the number of offsets that the group is behind. A partition that cannot be read keeps its last lag.
	Lag int64
	// Stalled is the longest time for which a partition has not advanced, although it has records waiting or cannot be read.
	// It counts from the start of this Worker or sink at most.
	Stalled time.Duration
	// Err is why the group's topics or offsets could not be read. Other processes may still be making progress.
	Err error
}

// Each calls f with every hook that is a T. Adapters use it to send their events.
func Each[T any](hooks Hooks, f func(T)) {
	for _, h := range hooks {
		if t, ok := h.(T); ok {
			f(t)
		}
	}
}

func (h Hooks) transition(e Transition) {
	Each(h, func(t HookTransition) { t.OnTransition(e) })
}
