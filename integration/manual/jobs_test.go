package manual

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/schedule"
)

const period = time.Second

// missedTicks is a hook that collects the ticks that are reported as missed.
type missedTicks struct{ sync.Map }

func (m *missedTicks) OnTrouble(e ownership.TroubleEvent) {
	missed, ok := errors.AsType[*schedule.MissedError](e.Err)
	if !ok {
		return
	}
	for tick := missed.First; tick.Before(missed.Before); tick = tick.Add(period) {
		m.Store(tick.UTC().Format(time.RFC3339), true)
	}
}

// docs/guides/scheduled-jobs.md
func TestTickTakesEffectOnceOrIsReported(t *testing.T) {
	t.Parallel()
	t.Run("cassandra", func(t *testing.T) {
		t.Parallel()
		var missed missedTicks
		b := newCassandra(t, lasting)
		b.config.Hooks = ownership.Hooks{&missed}
		runJobWithDowntime(t, b, &missed)
	})
	t.Run("kafka", func(t *testing.T) {
		t.Parallel()
		var missed missedTicks
		b := newKafka(t, lasting)
		b.config.Hooks = ownership.Hooks{&missed}
		runJobWithDowntime(t, b, &missed)
	})
}

// runJobWithDowntime runs a job on one process, and later on two others. The first run fails after its effect.
func runJobWithDowntime(t *testing.T, b backend, missed *missedTicks) {
	db := newCassandra(t, lasting).client(t, nil)
	journal := openJournal(t, db)
	name := unique("job")
	var failedTick atomic.Pointer[time.Time]
	var repeated atomic.Bool
	job := schedule.Job{Name: name, Schedule: schedule.Every(period), Run: func(ctx context.Context, tenure *ownership.Tenure, tick time.Time) error {
		w, err := journal.TakeOver(ctx, tenure, name)
		if err != nil {
			return err
		}
		id := tick.Format(time.RFC3339)
		_, err = w.Do(ctx, cassandra.Operation{ID: id, Statements: []cassandra.Statement{insert(journalTable, name, id)}})
		if err != nil {
			return err
		}
		if failedTick.CompareAndSwap(nil, &tick) {
			return errors.New("the test fails this run after its effect")
		}
		if failedTick.Load().Equal(tick) {
			repeated.Store(true)
		}
		return nil
	}}
	startProcess := func() (stop func()) {
		own := b.open(t, nil)
		return inBackground(t, func(ctx context.Context) error { return schedule.Run(ctx, own, job) })
	}

	stop := startProcess()
	testutil.Until(t, patience, "the failed tick has run again", repeated.Load)
	stop()
	duringDowntime := time.Now().Truncate(period).Add(period).UTC()
	time.Sleep(3 * period)
	startProcess()
	startProcess()
	before := len(values(t, db, journalTable, name))
	testutil.Until(t, patience, "more ticks have run", func() bool { return len(values(t, db, journalTable, name)) >= before+3 })

	applied := values(t, db, journalTable, name)
	if slices.Contains(applied, duringDowntime.Format(time.RFC3339)) {
		t.Errorf("the tick at %v has run, although no process was up", duringDowntime)
	}
	for tick := *failedTick.Load(); len(applied) > 0; tick = tick.Add(period) {
		id := tick.Format(time.RFC3339)
		_, reported := missed.Load(id)
		if applied[0] == id {
			applied = applied[1:]
		} else if !reported {
			t.Fatalf("the tick at %s is not reported, and the next effects are %q", id, applied)
		}
	}
}
