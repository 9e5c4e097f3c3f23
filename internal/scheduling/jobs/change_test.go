package jobs

import (
	"slices"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/scheduling/jobstore"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// dailyAt returns a job with a tick at each of these hours.
func dailyAt(hours ...int) Job {
	return Job{Name: hourly.Name, Next: func(t time.Time) time.Time {
		for {
			if t = hourly.Next(t); slices.Contains(hours, t.Hour()) {
				return t
			}
		}
	}}
}

// site is a job's store, with one clock for all processes.
type site struct {
	t      *testing.T
	store  jobstore.Memory
	now    time.Time
	result Result // Of the next attempts.
	ran    []int  // The hours of the attempted ticks.
}

func (s *site) process(job Job) host {
	h := newHost(s.t, &s.store, func() time.Time { return s.now })
	h.Client = NewClient(job, h.backend, silent{}, h.Now)
	return h
}

func (s *site) step(h host, plan func() (Plan, error)) (started bool) {
	tenure, err := h.own.Acquire(s.t.Context(), hourly.Name)
	testutil.Must(s.t, err)
	defer tenure.Release(s.t.Context())
	run, started, err := h.Begin(s.t.Context(), tenure, plan)
	testutil.Must(s.t, err)
	if started {
		s.ran = append(s.ran, int(run.Tick.Sub(midnight)/time.Hour))
		testutil.Must(s.t, h.Finish(s.t.Context(), s.result, nil))
	}
	return started
}

// command is a start of "tenure run --once-per" at the current time.
func (s *site) command(job Job) {
	tick, err := job.TickOf(s.now)
	testutil.Must(s.t, err)
	job.Seen = FirstSeen(tick, s.now)
	h := s.process(job)
	if !s.step(h, func() (Plan, error) { return h.PlanOnce(tick) }) {
		testutil.Must(s.t, h.Register(s.t.Context()))
	}
}

// paths run a job from now until an hour. A crontab is also started by hand at first.
var paths = map[string]func(s *site, job Job, until int){
	"replica": func(s *site, job Job, until int) {
		h := s.process(job)
		for ; s.now.Before(hour(until)); s.now = hourly.Next(s.now) {
			testutil.Must(s.t, h.Load(s.t.Context()))
			testutil.Must(s.t, h.Register(s.t.Context()))
			for s.step(h, h.Plan) && s.result == Completed {
			}
		}
	},
	"cron": func(s *site, job Job, until int) {
		s.command(job)
		s.command(job)
		s.cron(job, until)
	},
}

func (s *site) cron(job Job, until int) {
	for tick := job.Next(s.now); tick.Before(hour(until)); tick = job.Next(tick) {
		s.now = tick.Add(2 * time.Second)
		s.command(job)
	}
}

// newSite returns a site whose job has had one attempt, for its first tick.
func newSite(t *testing.T, job Job, result Result) *site {
	s := &site{t: t, now: job.Next(midnight), result: result}
	s.command(job)
	s.result = Completed
	return s
}

func (s *site) want(ticks ...int) {
	s.t.Helper()
	entry, _ := s.store.LoadJob(s.t.Context(), hourly.Name)
	record, err := Decode(entry)
	if !slices.Equal(s.ran, ticks) || record.Missed != 0 || err != nil {
		s.t.Fatalf("ran the ticks %v, want %v and none missed: %s", s.ran, ticks, entry.Value)
	}
}

func TestANewScheduleCountsFromWhenItWasFirstSeen(t *testing.T) {
	for name, c := range map[string]struct {
		old, new Job
		result   Result
		seen     int // Half an hour after this hour.
		want     []int
	}{
		"later, and passed":           {dailyAt(3), dailyAt(9), Completed, 12, []int{3, 33}},
		"later, and still ahead":      {dailyAt(3), dailyAt(9), Completed, 6, []int{3, 9, 33}},
		"earlier, and passed":         {dailyAt(9), dailyAt(3), Completed, 30, []int{9}},
		"earlier, and still ahead":    {dailyAt(9), dailyAt(3), Completed, 12, []int{9, 27}},
		"shorter":                     {dailyAt(3), dailyAt(3, 9, 15, 21), Completed, 16, []int{3, 21, 27, 33, 39}},
		"longer":                      {dailyAt(3, 9, 15, 21), dailyAt(5), Completed, 6, []int{3, 29}},
		"with an unfinished tick":     {dailyAt(3), dailyAt(9), Interrupted, 12, []int{3, 3, 33}},
		"with an old tick due":        {dailyAt(3, 6), dailyAt(9), Completed, 12, []int{3, 6, 33}},
		"unfinished, and another due": {dailyAt(3, 6), dailyAt(9), Interrupted, 12, []int{3, 3, 6, 33}},
		"unchanged, after downtime":   {dailyAt(3, 9), dailyAt(3, 9), Completed, 12, []int{3, 9, 27, 33}},
	} {
		for path, run := range paths {
			for _, atMostOnce := range []bool{false, true} {
				if atMostOnce && c.result != Completed {
					continue
				}
				t.Run(name+"/"+path, func(t *testing.T) {
					c.old.AtMostOnce = atMostOnce
					c.new.AtMostOnce = atMostOnce
					s := newSite(t, c.old, c.result)
					s.now = hour(c.seen).Add(30 * time.Minute)
					run(s, c.new, 40)
					s.want(c.want...)
				})
			}
		}
	}
}

func TestACrontabRunsTheFirstTickOfItsNewSchedule(t *testing.T) {
	for edited, want := range map[int][]int{6: {3, 9, 33, 57}, 12: {3, 33, 57}} {
		s := newSite(t, dailyAt(3), Completed)
		s.now = hour(edited)
		s.cron(dailyAt(9), 60)
		s.want(want...)
	}
}

func TestARollbackRepeatsNothing(t *testing.T) {
	for _, run := range paths {
		s := newSite(t, dailyAt(3, 15), Completed)
		s.now = hour(12).Add(30 * time.Minute)
		run(s, dailyAt(9), 16)
		s.now = hour(16).Add(30 * time.Minute)
		run(s, dailyAt(3, 15), 30)
		s.want(3, 27)
	}
}

// The new replica has waited for the old one's run, so Register has not stored its schedule.
func TestAScheduleThatWasNotStoredCountsFromWhenItWasFirstSeen(t *testing.T) {
	s := newSite(t, dailyAt(3), Completed)
	s.now = hour(12)
	h := s.process(dailyAt(9))
	s.step(h, h.Plan)
	s.now = hour(33)
	s.step(h, h.Plan)
	s.want(3, 33)
}

func TestReplicasThatDisagreeEachRunTheirOwnTicks(t *testing.T) {
	s := newSite(t, dailyAt(3), Completed)
	replicas := []host{s.process(dailyAt(3))}
	for s.now = hour(4); s.now.Before(hour(60)); s.now = hourly.Next(s.now) {
		if s.now.Equal(hour(12)) {
			replicas = append(replicas, s.process(dailyAt(9)))
		}
		if s.now.Equal(hour(40)) {
			replicas = replicas[1:]
		}
		for _, h := range replicas {
			testutil.Must(t, h.Load(t.Context()))
			testutil.Must(t, h.Register(t.Context()))
			s.step(h, h.Plan)
		}
	}
	s.want(3, 27, 33, 57)
}

func TestANewScheduleOnAClockAheadCancelsNoRun(t *testing.T) {
	s := newSite(t, dailyAt(3), Completed)
	right := s.process(dailyAt(3))
	s.now = hour(365*24 + 12)
	s.command(dailyAt(9))
	s.now = hour(51)
	s.step(right, right.Plan)
	s.want(3, 27, 51)
}

// A reader drops unknown fields, and refuses a later format.
func TestOnlyWhatMustNotBeIgnoredNeedsTheSecondFormat(t *testing.T) {
	spans := []Span{{midnight, midnight}}
	for want, records := range map[int][]Record{
		plainFormat:   {{Service: true, LastManual: midnight, Forgotten: true, Run: Run{Result: Running, Manual: true, Merges: true}}},
		steeredFormat: {{Paused: midnight}, {Requested: midnight}, {Postponed: Run{Result: Failed}}},
	} {
		for _, record := range records {
			record.Spans = spans
			value, err := record.encode()
			testutil.Must(t, err)
			if got, err := Decode(jobstore.Entry{Revision: 1, Value: value}); err != nil || got.Format != want {
				t.Errorf("%s: %v; want format %d", value, err, want)
			}
		}
	}
}

func TestARestartIsNoChangeAfterAnotherScheduleHasLeft(t *testing.T) {
	s := newSite(t, dailyAt(3), Completed)
	replica := s.process(dailyAt(3))
	for _, h := range []host{s.process(dailyAt(9)), replica, s.process(dailyAt(9)), replica} {
		s.now = s.now.Add(restoreInterval)
		testutil.Must(t, h.Load(t.Context()))
		testutil.Must(t, h.Register(t.Context()))
	}
	s.now = hour(28)
	paths["replica"](s, dailyAt(3), 30)
	s.want(3, 27)
}

func TestACommandRunsATickThatWasDueBeforeAPause(t *testing.T) {
	s := newSite(t, dailyAt(3), Completed)
	s.now = hour(28)
	operator := Operator{client: s.process(Job{Name: hourly.Name}).Client}
	testutil.Must(t, operator.Pause(t.Context()))
	s.command(dailyAt(3))
	testutil.Must(t, operator.Resume(t.Context()))
	paths["cron"](s, dailyAt(3), 52)
	s.want(3, 27, 51)
}
