//go:build linux

package schedule_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/scheduling/jobstore"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/schedule"
)

func (b backend) admin(t testing.TB) *kadm.Client {
	t.Helper()
	client, err := kgo.NewClient(b.seeds())
	testutil.Must(t, err)
	t.Cleanup(client.Close)
	return kadm.NewClient(client)
}

// jobRecords returns what the claims log has of a job, including tombstones.
func (b backend) jobRecords(t testing.TB, name string) (records []*kgo.Record) {
	t.Helper()
	reader, err := kgo.NewClient(b.seeds(), kgo.ConsumeTopics(b.claimsTopic()), kgo.KeepControlRecords())
	testutil.Must(t, err)
	defer reader.Close()
	ctx := bounded(t)
	ends, err := kadm.NewClient(reader).ListEndOffsets(ctx, b.claimsTopic())
	testutil.Must(t, errors.Join(err, ends.Error()))
	for next := int64(0); next < ends[b.claimsTopic()][0].Offset; {
		for _, r := range reader.PollFetches(ctx).Records() {
			next = r.Offset + 1
			if key := string(r.Key); strings.HasPrefix(key, "job/") && strings.HasSuffix(key, "/"+name) {
				records = append(records, r)
			}
		}
		testutil.Must(t, ctx.Err())
	}
	return records
}

func (b backend) logHas(t testing.TB, name string, e jobstore.Entry) bool {
	t.Helper()
	return slices.ContainsFunc(b.jobRecords(t, name), func(r *kgo.Record) bool { return string(r.Value) == e.Value })
}

// compactEagerly makes the brokers compact the claims log, and drop its tombstones, within seconds.
func (b backend) compactEagerly(t testing.TB) {
	t.Helper()
	var settings []kadm.AlterConfig
	for name, value := range map[string]string{"segment.ms": "200", "delete.retention.ms": "1000", "min.cleanable.dirty.ratio": "0"} {
		settings = append(settings, kadm.AlterConfig{Op: kadm.SetConfig, Name: name, Value: &value})
	}
	altered, err := b.admin(t).AlterTopicConfigs(bounded(t), settings, b.claimsTopic())
	testutil.Must(t, err)
	testutil.Must(t, altered[0].Err)
}

func (b backend) recreateClaimsTopic(t testing.TB) {
	t.Helper()
	deleted, err := b.admin(t).DeleteTopic(bounded(t), b.claimsTopic())
	testutil.Must(t, errors.Join(err, deleted.Err))
	b.createClaimsTopic(t)
}

// Two jobs end with a late write, and a third has many revisions. A fresh replica reads them after compaction.
func TestCompaction(t *testing.T) {
	cluster.FullOnly(t)
	t.Parallel()
	const (
		revisions  = 200
		maxRecords = 2 // The current revision and the one before it.
	)
	b := onKafka(t, 0)
	writer := b.replica(t)
	tied, wantTied := lateWrite(t, b, writer, 2)
	passed, wantPassed := lateWrite(t, b, writer, 4)
	busy := unique("job")
	for revision := int64(1); revision <= revisions; revision++ {
		writer.save(busy, entry(revision, "writer"))
	}
	written := len(b.jobRecords(t, busy))

	// The busy job's records are the last ones, so once they are compacted, so are the late writes.
	b.compactEagerly(t)
	testutil.Await(t, patience, func() error {
		writer.save(unique("filler"), entry(1, "writer")) // Only an append closes a segment.
		time.Sleep(200 * time.Millisecond)
		if left := len(b.jobRecords(t, busy)); left > maxRecords {
			return fmt.Errorf("the claims log has %d records of one job, want at most %d", left, maxRecords)
		}
		return nil
	})
	testutil.Figure(t, "%d of a job's %d records remain after %d writes", len(b.jobRecords(t, busy)), written, revisions)

	fresh := b.replica(t)
	fresh.wantEntry(tied, wantTied)
	fresh.wantEntry(passed, wantPassed)
	fresh.wantEntry(busy, entry(revisions, "writer"))
}

// With Slots, only one member can lock each job. The jobs move when a member joins or leaves.
func TestSlots(t *testing.T) {
	t.Parallel()
	b := onKafka(t, 4)
	names := []string{"a", "b", "c", "d"} // They hash to four different slots.
	ticks := schedule.Every(time.Second)
	l := newLedger(t)
	first := b.replica(t)
	stopFirst := first.run(l, ticks, names...)
	l.awaitTicks(2, names...)

	second := b.replica(t)
	second.run(l, ticks, names...)
	secondID := jobstore.BackendOf(second.own).Owner.String()
	testutil.Await(t, patience, func() error {
		for _, name := range names {
			if run, _ := second.lastRun(name); run.Owner == secondID {
				return nil
			}
		}
		return errors.New("the second member has run no job")
	})
	l.awaitTicks(2, names...)

	stopFirst()
	first.close()
	l.awaitTicks(2, names...)
	l.wantNoRepeat(names...)
}

// The replicas outlive the job's record. They neither repeat a tick that they know of, nor report it as missed.
func TestClaimsTopicRecreated(t *testing.T) {
	t.Parallel()
	for mode, slots := range map[string]int{"queue": 0, "slots": 2} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			b := onKafka(t, slots)
			b.Timing = ownership.Timing{TTL: faultTTL}
			name := unique("job")
			replicas := []*replica{b.replica(t), b.replica(t)}
			l := newLedger(t)
			for _, r := range replicas {
				r.run(l, schedule.Every(2*time.Second), name)
			}
			l.awaitTicks(2, name)
			ran := l.ticks(name)
			for _, r := range replicas {
				r.awaitSeen(name, ran[len(ran)-1])
			}

			b.recreateClaimsTopic(t)
			l.awaitTicks(3, name)
			l.wantNoRepeat(name)
			for _, r := range replicas {
				r.wantNotMissed(ran)
			}
		})
	}
}

// A run outlasts the claims topic. Its result has a higher revision than the new topic's record, and must not replace it.
func TestResultFromDeletedTopic(t *testing.T) {
	t.Parallel()
	b := onKafka(t, 0)
	b.Timing = ownership.Timing{TTL: faultTTL}
	name := unique("job")
	ticks := schedule.Every(time.Second)
	l := newLedger(t)
	slow := b.replica(t)
	other := b.replica(t)
	stop := slow.run(l, ticks, name)
	l.awaitTicks(6, name)
	stop()

	started := make(chan time.Time, 1)
	mayReturn, letReturn := context.WithCancel(t.Context())
	defer letReturn()
	ctx, shutDown := context.WithCancel(t.Context())
	defer shutDown()
	var running sync.WaitGroup
	running.Go(func() {
		_ = schedule.Run(ctx, slow.own, schedule.Job{Name: name, Schedule: ticks, Run: func(_ context.Context, _ *ownership.Tenure, tick time.Time) error {
			started <- tick
			<-mayReturn.Done()
			return nil
		}})
	})
	var longTick time.Time
	select {
	case longTick = <-started:
	case <-bounded(t).Done():
		t.Fatal("the long run does not start")
	}
	other.run(l, ticks, name)
	other.awaitSeen(name, longTick)

	b.recreateClaimsTopic(t)
	l.awaitTicks(1, name)
	slow.save(unique("barrier"), entry(1, "slow")) // It has opened the new topic.
	shutDown()
	letReturn()
	running.Wait()
	l.awaitTicks(2, name)
	l.wantNoRepeat(name)
}
