//go:build linux

package upgrade_test

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
)

// tally is a group of the program in ./tally. Its topics have one partition.
type tally struct {
	*deployment
	released, current string
	operator          command // of the release
	brokers           []string
	admin             *kadm.Client
}

func newTally(t *testing.T, commit string) *tally {
	g := &tally{deployment: &deployment{T: t, name: uniqueName()}, brokers: kafkaBrokers(t)}
	g.released, g.current = build(t, commit, "tally")
	g.repairs = buildCommands(t, commit, "--kafka", strings.Join(g.brokers, ","), singleReplicaFlag(g.brokers))
	g.operator = g.repairs.takeReleased()
	var err error
	g.producer, err = kgo.NewClient(kgo.SeedBrokers(g.brokers...), kgo.DefaultProduceTopic(g.name+"-in"), kgo.UnknownTopicRetries(-1))
	testutil.Must(t, err)
	t.Cleanup(g.producer.Close)
	g.admin = kadm.NewClient(g.producer)
	created, err := g.admin.CreateTopics(t.Context(), 1, -1, nil, g.name+"-in", g.name+"-out", g.name+"-dead")
	testutil.Must(t, cmp.Or(err, created.Error()))
	cfg := kafka.Config{Group: g.name, Topics: []string{g.name + "-in"}, AllowSingleReplica: true}
	testutil.Must(t, kafka.CreateClaimsTopic(t.Context(), cfg, kgo.SeedBrokers(g.brokers...)))
	return g
}

func (g *tally) work(binary string) *process {
	return g.follow(g.program(binary, "work", g.name, strings.Join(g.brokers, ",")))
}

// send takes records as KEY=VALUE.
func (g *tally) send(records ...string) {
	for _, text := range records {
		key, value, _ := strings.Cut(text, "=")
		g.produce(kgo.KeyStringRecord(key, value))
	}
}

func (g *tally) produce(r *kgo.Record) {
	testutil.Must(g, g.producer.ProduceSync(g.Context(), r).FirstErr())
	g.sent++
}

func (g *tally) committed() kadm.OffsetResponse {
	offsets, _ := g.admin.FetchOffsets(g.Context(), g.name) // After an error, the offset is 0.
	offset, _ := offsets.Lookup(g.name+"-in", 0)
	return offset
}

func (g *tally) awaitCommitted() {
	g.Helper()
	testutil.Until(g, patience, "the records are committed", func() bool { return g.committed().At == g.sent })
}

// process runs a Worker until it has committed all records.
func (g *tally) process(binary string) {
	g.Helper()
	p := g.work(binary)
	g.awaitCommitted()
	p.End(syscall.SIGTERM)
}

// wantRecords compares the first records of the topic GROUP-suffix, as KEY=VALUE.
func (g *tally) wantRecords(suffix string, want ...string) {
	g.Helper()
	ctx, cancel := context.WithTimeout(g.Context(), patience)
	defer cancel()
	reader, err := kgo.NewClient(kgo.SeedBrokers(g.brokers...), kgo.ConsumeTopics(g.name+"-"+suffix), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	testutil.Must(g, err)
	defer reader.Close()
	var got []string
	for len(got) < len(want) && ctx.Err() == nil {
		for _, r := range reader.PollFetches(ctx).Records() {
			got = append(got, fmt.Sprintf("%s=%s", r.Key, r.Value))
		}
	}
	if !slices.Equal(got, want) {
		g.Errorf("topic %s has %q, want %q", suffix, got, want)
	}
}

func (g *tally) wantRejected(count int) {
	g.Helper()
	note := g.committed().Metadata
	if !strings.HasPrefix(note, "tenure/2 ") || !strings.Contains(note, fmt.Sprint(`"rejected":`, count)) {
		g.Errorf("the offset has the metadata %q, want %d rejected records", note, count)
	}
}

func (g *tally) shows(state string) bool {
	rows, _ := g.rows(g.repairs.current.with("status", "sink", g.name)) // The caller asks again.
	return slices.ContainsFunc(rows, having(row{"state": state}))
}

// testStoredDeadLetter continues the count of consecutive dead letters, which is in the offset's note.
func testStoredDeadLetter(t *testing.T, commit string) {
	g := newTally(t, commit)
	g.send("a=1", "b=bad")
	g.process(g.released)
	g.wantRejected(1)

	g.send("c=bad")
	next := g.work(g.current)
	g.awaitCommitted()
	g.wantRejected(2)
	g.send("d=1")
	g.awaitCommitted()
	next.End(syscall.SIGTERM)
	g.wantRecords("out", "a=1", "d=1")
	g.wantRecords("dead", "b=bad", "c=bad")
}

func testStoredWorkerPause(t *testing.T, commit string) {
	g := newTally(t, commit)
	g.send("a=1")
	old := g.work(g.released)
	g.awaitCommitted()
	testutil.Must(t, g.tenure(g.operator.with("sink", "pause", g.name, g.name+"-in")).Run())
	old.End(syscall.SIGTERM)

	g.send("b=1")
	g.work(g.current)
	testutil.Until(t, patience, "the new owner obeys the pause", func() bool { return g.shows("paused") })
	if at := g.committed().At; at != 1 {
		t.Errorf("the paused partition is at offset %d", at)
	}
	testutil.Must(t, g.tenure(g.repairs.current.with("sink", "resume", g.name, g.name+"-in")).Run())
	g.awaitCommitted()
	g.wantRecords("out", "a=1", "b=1")
}

// testStoredQuarantine lets a release find a fatal record. A new build tries that record once, while a new search would take six crashes.
func testStoredQuarantine(t *testing.T, commit string) {
	g := newTally(t, commit)
	g.send("a=1")
	g.process(g.released)
	g.send("b=fatal", "c=1")
	old, _ := g.restartUntilQuarantine(g.released)
	old.End(syscall.SIGTERM)

	_, crashes := g.restartUntilQuarantine(g.current)
	if crashes > 1 {
		t.Errorf("the quarantine continued after %d crashes", crashes)
	}
	testutil.Must(t, g.tenure(g.repairs.current.with("sink", "skip", "--yes", g.name, g.name+"-in/0", "1")).Run())
	g.awaitCommitted()
	g.wantRecords("out", "a=1", "c=1")
}

// restartUntilQuarantine returns the first process that reports the quarantine.
func (g *tally) restartUntilQuarantine(binary string) (p *process, crashes int) {
	p = g.work(binary)
	testutil.Until(g, 3*patience, "the partition is quarantined", func() bool {
		if p.Ended() {
			crashes++
			p = g.work(binary)
		}
		return strings.Contains(p.log.String(), "to drop the fatal record")
	})
	return p, crashes
}

func testStoredState(t *testing.T, commit string) {
	g := newTally(t, commit)
	g.send("a=1", "b=1", "a=2", "c=1")
	g.process(g.released)
	g.send("b=clear", "c=2")
	old := g.work(g.released)
	g.awaitCommitted()
	old.Kill()

	g.send("a=3", "b=3", "c=3")
	g.process(g.current)
	g.wantRecords("out", "a=1", "b=1", "a=12", "c=1", "b=1clear", "c=12", "a=123", "b=3", "c=123")
}

// testStoredTimers leaves a timer that becomes due after the release has stopped, and one that stays in the future.
func testStoredTimers(t *testing.T, commit string) {
	g := newTally(t, commit)
	g.send("a=1")
	old := g.work(g.released)
	g.awaitCommitted()
	due := time.Now().Add(20 * time.Second)
	g.sendWithTimer("far", due.Add(24*time.Hour))
	g.sendWithTimer("near", due)
	g.awaitCommitted()
	old.End(syscall.SIGTERM)
	if time.Now().After(due) {
		t.Fatal("the release stopped too late to leave the timer")
	}

	g.work(g.current)
	fired := []string{"a=1", "far=1", "near=1", fmt.Sprint("near=1@", due.Unix())}
	g.wantRecords("out", fired...)
	g.send("far=2")
	g.wantRecords("out", append(fired, "far=12")...)
}

func (g *tally) sendWithTimer(key string, at time.Time) {
	r := kgo.KeyStringRecord(key, "1")
	r.Headers = []kgo.RecordHeader{{Key: "timer", Value: []byte(at.Format(time.RFC3339))}}
	g.produce(r)
}

func testStoredCheckpoint(t *testing.T, commit string) {
	released, current := build(t, commit, "tally")
	brokers := strings.Join(kafkaBrokers(t), ",")
	d := &deployment{T: t, name: uniqueName()}
	for i, binary := range []string{released, released, current, current} {
		out, err := d.program(binary, "relay", d.name, brokers).Output()
		testutil.Must(t, err)
		if want := strings.Repeat("+", i) + "\n"; string(out) != want {
			t.Fatalf("run %d found the checkpoint %q, want %q", i+1, out, want)
		}
	}
}
