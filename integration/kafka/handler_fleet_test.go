//go:build linux

package kafka_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

const handlerVariable = "TENURE_TEST_HANDLER"

// handlerSpec describes a process that copies numbered records. Every 97th number is a bad record.
type handlerSpec struct {
	Brokers   []string
	Config    kafka.Config
	Out, Dead string
	Fatal     int  // The number that kills the process, or 0.
	Sick      bool // Every record fails, as in an outage.
}

func isBadNumber(n int) bool { return n%97 == 0 }

func runHandlerProcess(text string) {
	var s handlerSpec
	if err := json.Unmarshal([]byte(text), &s); err != nil {
		log.Fatal(err)
	}
	s.Config.Hooks = ownership.Hooks{quarantinePrinter{}}
	cfg := kafka.WorkerConfig{Config: s.Config, Handle: s.handle, Concurrency: 16, DeadLetterTopic: s.Dead}
	w, err := kafka.NewWorker(context.Background(), cfg, kgo.SeedBrokers(s.Brokers...))
	if err != nil {
		log.Fatal(err)
	}
	_, _ = io.Copy(io.Discard, os.Stdin)
	_ = w.Close(context.Background())
}

func (s handlerSpec) handle(_ context.Context, r *kgo.Record) ([]*kgo.Record, error) {
	time.Sleep(rand.N(20 * time.Millisecond))
	switch n, _ := strconv.Atoi(string(r.Value)); {
	case s.Sick:
		return nil, kafka.ErrRetry
	case n == s.Fatal:
		fmt.Println("crash")
		os.Exit(1)
	case isBadNumber(n):
		return nil, errors.New("bad number")
	}
	return []*kgo.Record{{Topic: s.Out, Key: r.Key, Value: r.Value}}, nil
}

type quarantinePrinter struct{}

func (quarantinePrinter) OnTrouble(e ownership.TroubleEvent) {
	if errors.Is(e.Err, ownership.ErrQuarantined) {
		fmt.Println(e.Err)
	}
}

// handlerFleet runs such processes.
type handlerFleet struct {
	*bed
	t        *testing.T
	spec     handlerSpec
	producer *kgo.Client
	sent     int
	lines    chan handlerLine
}

type handlerLine struct{ owner, text string }

const handlerPartitions = 6

func newHandlerFleet(t *testing.T, timing ownership.Timing) *handlerFleet {
	b := newBed(t, handlerPartitions)
	b.cfg.Timing = timing
	f := &handlerFleet{bed: b, t: t, producer: b.client(t), lines: make(chan handlerLine, 100)}
	f.spec = handlerSpec{Brokers: b.cluster.Addresses(), Config: b.cfg, Out: unique("out"), Dead: unique("dead")}
	b.createTopic(t, f.spec.Out, 3, 1, nil)
	b.createTopic(t, f.spec.Dead, 1, 1, nil)
	return f
}

func (f *handlerFleet) start(owner string) *child.Process {
	spec := f.spec
	spec.Config.Owner = owner
	return child.Start(f.t, owner, handlerVariable, spec, func(line []byte) { f.lines <- handlerLine{owner, string(line)} })
}

// send writes the next numbers under 50 keys.
func (f *handlerFleet) send(n int) (records []*kgo.Record) {
	for range n {
		f.sent++
		records = append(records, &kgo.Record{Topic: f.topic(), Key: fmt.Append(nil, f.sent%50), Value: fmt.Append(nil, f.sent)})
	}
	testutil.Must(f.t, f.producer.ProduceSync(minute(f.t), records...).FirstErr())
	return records
}

func (f *handlerFleet) sendFor(d time.Duration) {
	for began := time.Now(); time.Since(began) < d; time.Sleep(100 * time.Millisecond) {
		f.send(50)
	}
}

// awaitMembers waits until that many members have their share.
func (f *handlerFleet) awaitMembers(n int) {
	testutil.Until(f.t, time.Minute, "the group is balanced", func() bool {
		groups, _ := f.admin.DescribeGroups(f.t.Context(), f.cfg.Group)
		group := groups[f.cfg.Group]
		return group.State == "Stable" && len(group.Members) == n && len(group.AssignedPartitions()[f.topic()]) == handlerPartitions
	})
}

// awaitCommitted waits until that many partitions have no lag.
func (f *handlerFleet) awaitCommitted(partitions int) {
	ends, err := f.admin.ListEndOffsets(minute(f.t), f.topic())
	testutil.Must(f.t, errors.Join(err, ends.Error()))
	testutil.Until(f.t, 4*time.Minute, "the input is committed", func() bool {
		offsets, _ := f.admin.FetchOffsets(f.t.Context(), f.cfg.Group)
		done := 0
		for id, end := range ends[f.topic()] {
			if offsets[f.topic()][id].At == end.Offset {
				done++
			}
		}
		return done == partitions
	})
}

// wantEachOnce reads both outputs to their ends. Numbers must rise for each key, which also rules out a duplicate.
func (f *handlerFleet) wantEachOnce() {
	f.awaitCommitted(handlerPartitions)
	topics := []string{f.spec.Out, f.spec.Dead}
	ends, err := f.admin.ListEndOffsets(minute(f.t), topics...)
	testutil.Must(f.t, errors.Join(err, ends.Error()))
	unread := ends.Offsets()
	unread.DeleteFunc(func(o kadm.Offset) bool { return o.At == 0 })
	cl := f.client(f.t, kgo.ConsumeTopics(topics...), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	last := map[string]int{}
	count := 0
	for len(unread) > 0 {
		fetches := cl.PollFetches(minute(f.t))
		testutil.Must(f.t, fetches.Err())
		for r := range fetches.RecordsAll() {
			if r.Offset+1 >= ends[r.Topic][r.Partition].Offset {
				unread.Delete(r.Topic, r.Partition)
			}
			if r.Attrs.IsControl() {
				continue
			}
			n, _ := strconv.Atoi(string(r.Value))
			key := r.Topic + "/" + string(r.Key)
			if n <= last[key] || isBadNumber(n) != (r.Topic == f.spec.Dead) {
				f.t.Fatalf("%s has %d after %d", key, n, last[key])
			}
			last[key] = n
			count++
		}
	}
	if count != f.sent {
		f.t.Errorf("%d results of %d inputs", count, f.sent)
	}
}
