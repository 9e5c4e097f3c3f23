package ownership

import (
	"errors"
	"fmt"
	"time"
)

// Timing holds the durations of a lease. A zero field means its default; see [Timing.WithDefaults].
//
// A renewal's safe deadline is its send time plus TTL, minus Granularity, Skew and Margin. Validate checks that a
// third renewal is in time after two are lost:
//
//	3 · RenewEvery + RequestTimeout ≤ TTL − Granularity − Skew − Margin
//
// The shortest TTL is Granularity + [MinTTL]. Cassandra needs whole seconds, so there it is 2 s. The defaults shrink
// with the TTL. Below Granularity + 7 s, RequestTimeout can fall under 2 s, and a slow server or a few lost requests
// in a row can end a session. Use such a TTL only if failover must be that fast.
type Timing struct {
	// TTL is how long the backend keeps a session after its last renewal. Default 15 s, at most [MaxTTL].
	//
	// Failover after a crash takes about one TTL, but TTL is not an upper bound. The successor must also notice the
	// expiry and claim the resource, which needs a reachable backend. On Cassandra, polling, clock skew, LockDelay
	// and crashed waiters add to the time. On Kafka, a rebalance or the queue's check for ended sessions does.
	TTL time.Duration
	// RenewEvery is the pause between renewals. Default: TTL/4, or less if that
	// is needed for the rule in the comment of [Timing].
	RenewEvery time.Duration
	// RequestTimeout is how long a request to the backend may be unanswered before Tenure tries another connection or
	// server. A renewal still counts when its answer arrives, and other requests get at least four times as long on a slow
	// backend. Default 2 s, or a third of [Timing.Usable] if that is less. It should exceed the server's own timeout.
	RequestTimeout time.Duration
	// Granularity is how early the backend may expire a lease because of its TTL resolution. The adapter sets it:
	// 1 s on Cassandra.
	Granularity time.Duration
	// Skew bounds the clock difference between any two servers. Default 500 ms, or (TTL − Granularity)/20 if that
	// is less. Monitor NTP: beyond this bound two tenures can be Held at once, and only a fence protects the data.
	Skew time.Duration
	// Margin allows for late timers, and for the time between a check and the action after it. Default 250 ms, or
	// (TTL − Granularity)/40 if that is less.
	Margin time.Duration
	// Grace is how long after send + TTL a tenure stays Suspect before it is Lost. Default: one TTL.
	Grace time.Duration
	// Drain bounds how long work may take to commit and return after Close or a rebalance. Renewals continue meanwhile,
	// so it may exceed the TTL. Work that hangs delays the next owner for that long. Default: one TTL.
	Drain time.Duration
	// Stall enables the watchdog: a tenure is lost if its work does not call Progress for this long. At least
	// RenewEvery. Default 0: no watchdog.
	Stall time.Duration
}

const (
	// MaxTTL is the limit for the TTL and every other duration. A longer one is probably a mistake of units.
	MaxTTL = 24 * time.Hour
	// MinTTL is the least amount by which a TTL must exceed Granularity. With less, an ordinary scheduler or GC
	// pause would end tenures.
	MinTTL = 100 * time.Millisecond
)

const defaultTTL = 15 * time.Second

// WithDefaults returns t with every zero field set to its default. Defaults that depend on an invalid field stay
// valid, so that Validate reports only that field.
func (t Timing) WithDefaults() Timing {
	def := func(d *time.Duration, v time.Duration) {
		if *d == 0 {
			*d = v
		}
	}
	def(&t.TTL, defaultTTL)
	ttl := orElse(t.TTL, defaultTTL)
	net := ttl - orElse(t.Granularity, 0)
	if net <= 0 {
		net = ttl
	}
	def(&t.Skew, min(500*time.Millisecond, net/20))
	def(&t.Margin, max(1, min(250*time.Millisecond, net/40)))
	usable := net - orElse(t.Skew, 0) - orElse(t.Margin, 0)
	if usable <= 0 {
		usable = net
	}
	def(&t.RequestTimeout, max(1, min(2*time.Second, usable/3)))
	three := usable - orElse(t.RequestTimeout, 0)
	if three <= 0 {
		three = usable
	}
	def(&t.RenewEvery, max(1, min(ttl/4, three/3)))
	def(&t.Grace, ttl)
	def(&t.Drain, ttl)
	return t
}

// orElse returns d if it is a possible duration, and v otherwise.
func orElse(d, v time.Duration) time.Duration {
	if d < 0 || d > MaxTTL {
		return v
	}
	return d
}

// Usable is how long after a renewal was sent its owner may act on it. Like Safe
// and End it is for a Timing that Validate has passed.
func (t Timing) Usable() time.Duration { return t.TTL - t.Granularity - t.Skew - t.Margin }

// Safe returns the safe deadline of a renewal sent at the given instant.
func (t Timing) Safe(sent time.Time) time.Time { return sent.Add(t.Usable()) }

// End returns when a tenure becomes Lost if its last renewal was sent at the given time.
func (t Timing) End(sent time.Time) time.Time { return sent.Add(t.TTL + t.Grace) }

// Validate reports all invalid fields together, each as an [ErrInvalid]. Call [Timing.WithDefaults] first.
func (t Timing) Validate() error {
	var faults []error
	fault := func(field string, d time.Duration, rule, remedy string) {
		faults = append(faults, Invalid("Timing."+field, d, rule, remedy))
	}
	// A rule between fields is checked only if each field is valid alone. Otherwise it could overflow or blame the
	// wrong field.
	sound := func(field string, d, least time.Duration) bool {
		switch {
		case d > MaxTTL:
			fault(field, d, fmt.Sprintf("must be at most %v", MaxTTL), "check its unit")
		case d < least && least > 0:
			fault(field, d, "must be positive", "set it, or leave it 0 for its default")
		case d < least:
			fault(field, d, "must not be negative", "set it to 0 or more")
		default:
			return true
		}
		return false
	}
	const zero, positive = 0, 1
	ttl := sound("TTL", t.TTL, positive)
	renew := sound("RenewEvery", t.RenewEvery, positive)
	request := sound("RequestTimeout", t.RequestTimeout, positive)
	granularity := sound("Granularity", t.Granularity, zero)
	skew := sound("Skew", t.Skew, zero)
	margin := sound("Margin", t.Margin, positive)
	sound("Grace", t.Grace, positive)
	sound("Drain", t.Drain, positive)
	stall := sound("Stall", t.Stall, zero)

	switch {
	case !ttl || !granularity:
	case t.TTL-t.Granularity < MinTTL:
		fault("TTL", t.TTL, fmt.Sprintf("must be at least Granularity + %v = %v", MinTTL, t.Granularity+MinTTL), "raise TTL")
	case !skew || !margin:
	case t.Usable() <= 0:
		fault("TTL", t.TTL, fmt.Sprintf("must exceed Granularity + Skew + Margin = %v + %v + %v", t.Granularity, t.Skew, t.Margin),
			"raise TTL")
	case !renew || !request:
	case 3*t.RenewEvery+t.RequestTimeout > t.Usable():
		fault("RenewEvery", t.RenewEvery, fmt.Sprintf("must leave room for two lost renewals: 3 · RenewEvery + RequestTimeout = 3 · %v + %v"+
			" must be at most TTL − Granularity − Skew − Margin = %v − %v − %v − %v = %v",
			t.RenewEvery, t.RequestTimeout, t.TTL, t.Granularity, t.Skew, t.Margin, t.Usable()),
			"raise TTL, or lower RenewEvery or RequestTimeout")
	}
	if stall && renew && t.Stall > 0 && t.Stall < t.RenewEvery {
		fault("Stall", t.Stall, fmt.Sprintf("must be 0 or at least RenewEvery = %v", t.RenewEvery),
			"raise it, because a shorter pause does not show that work is stuck")
	}
	return errors.Join(faults...)
}
