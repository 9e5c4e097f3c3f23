//go:build linux

package schedule_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/scheduling/jobstore"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/schedule"
)

func (b backend) observer(t testing.TB) (o ownership.Observer) {
	t.Helper()
	var err error
	if b.isKafka() {
		o, err = kafka.NewObserver(bounded(t), b.kafkaConfig(), b.seeds())
	} else {
		o, err = cassandra.NewObserver(bounded(t), b.session(t), b.cassandraConfig())
	}
	testutil.Must(t, err)
	t.Cleanup(func() { _ = o.Close(context.Background()) })
	return o
}

func TestAnObserverSteersJobs(t *testing.T) {
	t.Parallel()
	onBoth(t, testSteering)
	t.Run("slots", func(t *testing.T) {
		cluster.FullOnly(t)
		t.Parallel()
		testSteering(t, onKafka(t, 4))
	})
}

func testSteering(t *testing.T, b backend) {
	frequent, daily := unique("frequent"), unique("daily")
	l := newLedger(t)
	tomorrow := dailyFrom(time.Now().Add(24 * time.Hour))
	first := b.replica(t)
	first.create(time.Now(), tomorrow, daily)
	for _, r := range []*replica{first, b.replica(t)} {
		r.run(l, tomorrow, daily)
		r.run(l, schedule.Every(time.Second), frequent)
	}
	l.awaitTicks(1, frequent)
	operator := b.observer(t)

	testutil.Must(t, schedule.Pause(bounded(t), operator, frequent))
	paused := time.Now()
	var ids []time.Time
	for range 2 {
		asked := time.Now()
		id, err := schedule.RunNow(bounded(t), operator, daily)
		testutil.Must(t, err)
		testutil.Figure(t, "a manual run started within %v", time.Since(asked).Round(10*time.Millisecond))
		ids = append(ids, id)
		testutil.Until(t, patience, "the manual run ends", func() bool { return slices.ContainsFunc(l.ticks(daily), id.Equal) })
	}
	time.Sleep(time.Until(paused.Add(3 * time.Second))) // Ticks pass.
	resumed := time.Now()
	testutil.Must(t, schedule.Resume(bounded(t), operator, frequent))
	l.awaitTicks(1, frequent)
	testutil.Await(t, patience, func() error { return schedule.Forget(bounded(t), operator, frequent) })
	l.awaitTicks(1, frequent)

	l.wantNoRepeat(frequent)
	if ticks := l.ticks(frequent); slices.ContainsFunc(ticks, func(tick time.Time) bool { return tick.After(paused) && tick.Before(resumed) }) {
		t.Errorf("ran the ticks %v, with a pause from %v to %v", ticks, paused, resumed)
	}
	if ticks := l.ticks(daily); !slices.EqualFunc(ticks, ids, time.Time.Equal) {
		t.Errorf("ran %v after the requests %v", ticks, ids)
	}
}

func TestForgetLeavesNoResultInTheLog(t *testing.T) {
	t.Parallel()
	b := onKafka(t, 0)
	name := unique("job")
	r := b.replica(t)
	l := newLedger(t)
	stop := r.run(l, schedule.Every(time.Second), name)
	l.awaitTicks(1, name)
	stop()
	testutil.Must(t, schedule.Forget(bounded(t), b.observer(t), name))
	compacted := map[string]string{}
	for _, record := range b.jobRecords(t, name) {
		compacted[string(record.Key)] = string(record.Value)
	}
	for key, value := range compacted {
		if value != "" && !strings.Contains(value, "forgotten") {
			t.Errorf("compaction would keep %s: %s", key, value)
		}
	}
	fresh := b.replica(t)
	if stored, err := fresh.store.SaveJob(bounded(t), name, jobstore.Entry{Revision: 1, Value: "late"}); err != nil || stored.Value == "late" {
		t.Errorf("a late write left %v (%v)", stored, err)
	}
}
