package jobs

import (
	"context"
	"errors"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/scheduling/jobstore"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/memory"
)

var (
	midnight = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	hourly   = Job{Name: "report", Next: func(t time.Time) time.Time { return t.Truncate(time.Hour).Add(time.Hour) }}
)

func hour(n int) time.Time { return midnight.Add(time.Duration(n) * time.Hour) }

// This text is format 1. Later releases must read it.
const storedRecord = `{"v":1,"spans":[{"from":"2030-01-01T00:00:00Z","to":"2030-01-01T01:00:00Z"},{"from":"2030-01-01T04:00:00Z","to":"2030-01-01T04:00:00Z"}],` +
	`"run":{"tick":"2030-01-01T04:00:00Z","result":"failed","attempts":2,"failures":1,"at_most_once":true,"owner":"a#1","token":7,` +
	`"started":"2030-01-01T04:00:01Z","ended":"2030-01-01T04:00:02Z","error":"boom","missed":{"first":"2030-01-01T02:00:00Z","count":2}},` +
	`"next":"2030-01-01T05:00:00Z","behind":"2030-01-01T04:00:00Z","missed":2,"crashes":1}`

func TestFormat(t *testing.T) {
	r, err := Decode(jobstore.Entry{Revision: 1, Value: storedRecord})
	if err != nil || r.Run.Result != Failed || !r.Spans[0].To.Equal(hour(1)) {
		t.Fatalf("got %+v, %v", r, err)
	}
	if value, err := r.encode(); value != storedRecord {
		t.Fatalf("got %s, %v", value, err)
	}
	for _, damage := range [][2]string{{`"v":1`, `"v":0`}, {`"failed"`, `"paused"`}, {"T01:00", "T05:00"}, {"T00:00", "T02:00"}, {`1}`, ``}} {
		if _, err := Decode(jobstore.Entry{Revision: 1, Value: strings.Replace(storedRecord, damage[0], damage[1], 1)}); !errors.Is(err, ErrUnreadable) {
			t.Errorf("with %q: %v", damage, err)
		}
	}
}

func TestErrorText(t *testing.T) {
	for text, want := range map[string]string{"a\nb": "a", "a\xffb": "a?b", strings.Repeat("é", 300): strings.Repeat("é", maxError)} {
		if got := errorText(errors.New(text)); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestPlanOnce(t *testing.T) {
	record := func(tick int, result Result) Record {
		return Record{Spans: []Span{{midnight, hour(tick)}}, Run: Run{Tick: hour(tick), Result: result, Attempts: 1}}
	}
	// The command was started for tick 3, and gets the lock at 05:30.
	for name, c := range map[string]struct {
		record Record
		want   Plan
	}{
		"a new job":                    {Record{}, Plan{Tick: hour(5), Missed: Missed{hour(3), 2}}},
		"an earlier tick took so long": {record(2, Completed), Plan{Tick: hour(5), Missed: Missed{hour(3), 2}}},
		"an earlier tick failed":       {record(1, Failed), Plan{Tick: hour(5), Missed: Missed{hour(2), 3}}},
		"its tick took so long":        {record(3, Completed), Plan{}},
		"its tick was interrupted":     {record(3, Interrupted), Plan{Tick: hour(3), Retry: true}},
		"a later tick completed":       {record(4, Completed), Plan{}},
		"a later tick failed":          {record(4, Failed), Plan{Tick: hour(4), Retry: true}},
	} {
		if got, err := hourly.planOnce(c.record, hour(3), hour(5).Add(30*time.Minute)); err != nil || got != c.want {
			t.Errorf("%s: got %+v, %v; want %+v", name, got, err, c.want)
		}
	}
}

// host is a process with its own clock.
type host struct {
	*Client
	own ownership.Ownership
}

type silent struct{}

func (silent) Missed(Run)            {}
func (silent) Incomplete(Run, error) {}
func (silent) Warn(error)            {}

func newHost(t *testing.T, store jobstore.Store, now func() time.Time) host {
	own, err := memory.New("host")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { own.Close(context.Background()) })
	backend := jobstore.BackendOf(own)
	backend.Store = store
	return host{NewClient(hourly, backend, silent{}, now), own}
}

// attempt completes the tick that is due, and returns it or zero.
func (h host) attempt(t *testing.T) (time.Time, error) {
	ctx := t.Context()
	tenure, err := h.own.Acquire(ctx, hourly.Name)
	if err != nil {
		t.Fatal(err)
	}
	defer tenure.Release(ctx)
	if err := errors.Join(h.Load(ctx), h.Register(ctx)); err != nil {
		return time.Time{}, err
	}
	run, started, err := h.Begin(ctx, tenure, h.Plan)
	if !started {
		return time.Time{}, err
	}
	return run.Tick, h.Finish(ctx, Completed, nil)
}

func TestNoClockRepeatsATick(t *testing.T) {
	seeds := uint64(20)
	if testing.Short() {
		seeds = 3
	}
	for seed := range seeds {
		random := rand.New(rand.NewPCG(seed, 0))
		store := new(jobstore.Memory)
		now := midnight
		var hosts []host
		for range 4 {
			offset := time.Duration(random.IntN(200*60)-100*60) * time.Minute
			hosts = append(hosts, newHost(t, store, func() time.Time { return now.Add(offset) }))
		}
		ran := map[time.Time]bool{}
		for range 200 {
			now = now.Add(time.Duration(random.IntN(2*3600)) * time.Second)
			h := hosts[random.IntN(len(hosts))]
			tick, err := h.attempt(t)
			if err != nil || ran[tick] && !tick.IsZero() || len(h.record.Spans) > maxSpans {
				t.Fatalf("seed %d: tick %v, error %v, record %s", seed, tick, err, h.entry.Value)
			}
			ran[tick] = true
		}
		if len(ran) < 30 {
			t.Fatalf("seed %d: only %d ticks ran", seed, len(ran))
		}
	}
}

func TestShortGapsDoNotCloseALongOne(t *testing.T) {
	store := new(jobstore.Memory)
	now := midnight
	right := newHost(t, store, func() time.Time { return now })
	ahead := newHost(t, store, func() time.Time { return now.AddDate(1, 0, 0) })
	for i := range 20 {
		tick, err := right.attempt(t)
		if err != nil || i > 0 && !tick.Equal(now) {
			t.Fatalf("at %v: tick %v, %v", now, tick, err)
		}
		if _, err := ahead.attempt(t); err != nil {
			t.Fatal(err)
		}
		now = now.Add(3 * time.Hour)
	}
}

type storeWithClock struct {
	jobstore.Memory
	now *time.Time
}

func (s *storeWithClock) ServerTime(context.Context, string) (time.Time, error) { return *s.now, nil }

func TestAClockThatDiffersFromTheServersStartsNothing(t *testing.T) {
	now := midnight
	store := &storeWithClock{now: &now}
	withOffset := func(offset time.Duration) host {
		return newHost(t, store, func() time.Time { return now.Add(offset) })
	}
	for _, exists := range []bool{false, true} {
		for _, offset := range []time.Duration{365 * 24 * time.Hour, 2 * time.Minute, -2 * time.Minute} {
			if tick, err := withOffset(offset).attempt(t); !errors.Is(err, ErrClock) || !tick.IsZero() {
				t.Errorf("offset %v: tick %v, %v", offset, tick, err)
			}
		}
		if tick, err := withOffset(30 * time.Second).attempt(t); err != nil || exists && !tick.Equal(hour(1)) {
			t.Fatalf("tick %v, %v", tick, err)
		}
		now = now.Add(90 * time.Minute)
	}
}

func TestAProcessRestoresALostRecord(t *testing.T) {
	now := midnight
	h := newHost(t, new(jobstore.Memory), func() time.Time { return now })
	for i, want := range []time.Time{{}, hour(1), {}, hour(2), {}, hour(3)} {
		if tick, err := h.attempt(t); err != nil || !tick.Equal(want) {
			t.Fatalf("at %v: tick %v, %v; want %v", now, tick, err, want)
		}
		h.backend.Store = new(jobstore.Memory)
		now = hour(1).Add(time.Duration(i) * 30 * time.Minute)
	}
}

// Both hosts hold the lock, as when the servers' clocks differ by more than Timing.Skew.
func TestARefusedStartDoesNotRun(t *testing.T) {
	now := midnight
	store := new(jobstore.Memory)
	slow := newHost(t, store, func() time.Time { return now })
	fast := newHost(t, store, func() time.Time { return now })
	if _, err := fast.attempt(t); err != nil {
		t.Fatal(err)
	}
	now = hour(1)
	tenure, err := slow.own.Acquire(t.Context(), hourly.Name)
	if err != nil {
		t.Fatal(err)
	}
	defer tenure.Release(t.Context())
	run, started, err := slow.Begin(t.Context(), tenure, func() (Plan, error) {
		if _, err := fast.attempt(t); err != nil {
			t.Fatal(err)
		}
		return slow.Plan()
	})
	if started || err != nil || slow.record.Run.Result != Completed {
		t.Fatalf("started %+v: %t, %v", run, started, err)
	}
}

// The context of a process that was frozen can end later than its tenure.
func TestAnEndedTenureStartsNothing(t *testing.T) {
	now := midnight
	h := newHost(t, new(jobstore.Memory), func() time.Time { return now })
	if _, err := h.attempt(t); err != nil {
		t.Fatal(err)
	}
	tenure, err := h.own.Acquire(t.Context(), hourly.Name)
	if err != nil {
		t.Fatal(err)
	}
	if err := tenure.Release(t.Context()); err != nil {
		t.Fatal(err)
	}
	now = hour(1)
	if _, started, err := h.Begin(t.Context(), tenure, h.Plan); started || !errors.Is(err, ownership.ErrNotHeld) {
		t.Fatalf("started: %t, %v", started, err)
	}
}
