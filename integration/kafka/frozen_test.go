//go:build linux

package kafka_test

import (
	"log/slog"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// pausePoints are between each two steps of assignment, claim, read-back, proof, Held.
// 14 is SyncGroup, 0 Produce, 12 Heartbeat, 8 OffsetCommit.
var pausePoints = []struct{ name, events string }{
	{"assigned, nothing claimed", "14<"},
	{"claim about to be sent", "14< 0>"},
	{"claim appended, not known", "14< 0> 0<"},
	{"read back, no proof sent", "14< 0< 12>"},
	{"heartbeat answered, no commit", "14< 0< 12< 8>"},
	{"proof answered, not known", "14< 0< 12< 8> 8<"},
	{"held", "held"},
	{"held, proof about to be sent", "held 12>"},
	{"held, commit answered, not known", "held 12> 8> 8<"},
}

// A real process is frozen at each pause point until its session has expired and a rival has taken over. No two tenures of a
// slot are Held at once. After waking, the old tenures are not Held at the first check, and then become Lost. The test
// reports how long that takes.
func TestFrozenWorker(t *testing.T) {
	shared := newBed(t, 2)
	rounds := testutil.Sized(1, 20)
	var (
		mu       sync.Mutex
		lost     []time.Duration
		handover []time.Duration
	)
	t.Run("points", func(t *testing.T) {
		places := make(chan struct{}, 6) // that many groups at once
		for _, p := range pausePoints {
			for range rounds {
				t.Run(strings.ReplaceAll(p.name, " ", "_"), func(t *testing.T) {
					t.Parallel()
					places <- struct{}{}
					defer func() { <-places }()
					l, h := freezeAt(t, shared, strings.Fields(p.events))
					mu.Lock()
					lost, handover = append(lost, l...), append(handover, h)
					mu.Unlock()
				})
			}
		}
	})
	if len(handover) == 0 {
		return
	}
	slices.Sort(lost)
	slices.Sort(handover)
	testutil.Figure(t, "%d freezes at %d points: no overlap; first look after waking never Held; another owner Held %v after the freeze at the median, %v at most",
		len(handover), len(pausePoints), handover[len(handover)/2].Round(time.Millisecond), handover[len(handover)-1].Round(time.Millisecond))
	if len(lost) > 0 {
		testutil.Figure(t, "%d old tenures were over %v after waking at the median, %v at most", len(lost), lost[len(lost)/2].Round(100*time.Microsecond), lost[len(lost)-1].Round(time.Millisecond))
	}
}

// overloadLimit is long because, on an overloaded machine, claims and renewals with a TTL of 3 s can time out for minutes.
const overloadLimit = 3 * time.Minute

// freezeAt runs one round in a group of its own. It returns how long after waking the
// old tenures were over, and how long after the freeze another owner held the slots.
func freezeAt(t *testing.T, shared *bed, pause []string) (lost []time.Duration, handover time.Duration) {
	b := *shared
	b.cfg.Group = unique("frozen")
	b.cfg.Timing = ownership.Timing{TTL: 3 * time.Second}
	b.cfg.AllowShortSession = true // brokers are whole here
	b.createClaims(t)
	j := newJudge(t)
	victim := b.child(t, "victim", j, pause, nil)
	if !victim.Stops(overloadLimit) {
		t.Fatal("the victim has not reached its pause point")
	}
	froze := boot()
	rival := b.process(t, "rival", j, func(c *kafka.Config) {
		c.Hooks = append(c.Hooks, ownership.NewLogHook(slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelInfo}))))
	})
	rival.serve()
	testutil.Until(t, overloadLimit, "the rival holds both slots", func() bool { return j.holders()[rival.Owner().String()] == 2 })
	handover = boot() - froze

	held := victim.holds()
	thawed := victim.thaw()
	j.shared(t, 2, 2) // it has joined again, under another member id
	lost = victim.woke(t, thawed, held)
	victim.Leave()
	j.shared(t, 2, 1)
	return lost, handover
}

// holds returns the tenures of a sleeping process that were Held when it fell asleep.
func (k *kin) holds() map[string]ownership.Token {
	held := map[string]ownership.Token{}
	for _, l := range k.told("transition") {
		if l.To == ownership.Held {
			held[l.Slot] = l.Token
		}
	}
	return held
}

// ownsAgain returns when a process got a tenure that it claimed after waking. On a busy
// machine sessions of 3 s end, the rival's too, and then it writes by right.
func (k *kin) ownsAgain(thawed time.Duration) time.Duration {
	for _, l := range k.told("transition") {
		if l.From == ownership.Acquiring && l.To == ownership.Held && l.At >= thawed {
			return l.At
		}
	}
	return math.MaxInt64
}

// woke checks what a process that was Held before a freeze says after it: not Held at
// the first look, and Lost. It returns how long that took.
func (k *kin) woke(t testing.TB, thawed time.Duration, held map[string]ownership.Token) (lost []time.Duration) {
	t.Helper()
	over := map[string]bool{}
	testutil.Until(t, time.Minute, "all tenures from before the freeze are Lost", func() bool {
		for _, l := range k.told("transition") {
			if l.To == ownership.Lost && l.At >= thawed && held[l.Slot] == l.Token && !over[l.Slot] {
				over[l.Slot] = true
				lost = append(lost, l.At-thawed)
			}
		}
		return len(over) == len(held)
	})
	for _, l := range k.told("look") {
		if l.To == ownership.Held && l.At >= thawed && held[l.Slot] == l.Token {
			t.Errorf("%s, token %d: held at the first look after waking, %v after it", l.Slot, l.Token, l.Until-thawed)
		}
	}
	return lost
}
