//go:build linux

package upgrade_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
)

const copiedPartitions = 12

// copiers is a group of the program in ./copier, with a steady input.
type copiers struct {
	*deployment
	released, current string
	ttl               time.Duration
	brokers           []string // with their ports
	admin             *kadm.Client
	stopInput         func()
}

func newCopiers(t *testing.T, commit string, seeds []string) *copiers {
	c := &copiers{deployment: &deployment{T: t, name: uniqueName()}, ttl: 6 * time.Second}
	c.released, c.current = build(t, commit, "copier")
	var err error
	c.producer, err = kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1))
	testutil.Must(t, err)
	t.Cleanup(c.producer.Close)
	c.admin = kadm.NewClient(c.producer)
	brokers, err := c.admin.ListBrokers(t.Context())
	testutil.Must(t, err)
	for _, b := range brokers {
		c.brokers = append(c.brokers, net.JoinHostPort(b.Host, fmt.Sprint(b.Port)))
	}
	_, err = c.admin.CreateTopic(t.Context(), 3, -1, nil, c.name+"-out")
	testutil.Must(t, err)
	_, err = c.admin.CreateTopic(t.Context(), copiedPartitions, 1, nil, c.name+"-in")
	testutil.Must(t, err)
	cfg := kafka.Config{Group: c.name, Topics: []string{c.name + "-in"}, AllowSingleReplica: true}
	testutil.Must(t, kafka.CreateClaimsTopic(t.Context(), cfg, kgo.SeedBrokers(seeds...)))
	testutil.Must(t, c.sendToAll())
	c.startInput()
	return c
}

func (c *copiers) startInput() {
	ctx, cancel := context.WithCancel(c.Context())
	var sending sync.WaitGroup
	sending.Go(func() {
		for tick := time.Tick(200 * time.Millisecond); ctx.Err() == nil; <-tick {
			if err := c.sendToAll(); err != nil && ctx.Err() == nil {
				c.Error(err)
			}
		}
	})
	c.stopInput = func() {
		cancel()
		sending.Wait()
	}
	c.Cleanup(c.stopInput)
}

// sendToAll appends one record to each partition.
func (c *copiers) sendToAll() error {
	var records []*kgo.Record
	for p := range int32(copiedPartitions) {
		records = append(records, &kgo.Record{Topic: c.name + "-in", Partition: p})
	}
	c.sent++
	return c.producer.ProduceSync(c.Context(), records...).FirstErr()
}

func (c *copiers) newNetwork() *faultproxy.Network {
	network, err := faultproxy.New(faultproxy.NewKafka(), c.brokers...)
	testutil.Must(c, err)
	c.Cleanup(network.Close)
	return network
}

func (c *copiers) join(binary string, network *faultproxy.Network) *process {
	proxies, err := json.Marshal(network.Proxies())
	testutil.Must(c, err)
	return c.follow(c.program(binary, c.name, c.ttl.String(), string(proxies)))
}

// reported returns the numbers of an event since some time, from the given processes or else from all.
func (c *copiers) reported(name string, since time.Time, from ...*process) map[int64]bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	numbers := map[int64]bool{}
	for _, e := range c.events {
		if e.name == name && time.Unix(0, e.at).After(since) && (len(from) == 0 || slices.Contains(from, e.from)) {
			numbers[e.number] = true
		}
	}
	return numbers
}

// awaitCommits waits until the members have together committed every partition once more, and each of them at least one.
func (c *copiers) awaitCommits(members ...*process) {
	c.Helper()
	since := time.Now()
	idle := func(p *process) bool { return len(c.reported("committed", since, p)) == 0 }
	testutil.Until(c, 2*patience, "all members and partitions commit", func() bool {
		return len(c.reported("committed", since, members...)) == copiedPartitions && !slices.ContainsFunc(members, idle)
	})
}

// unstable returns the partitions whose offset is in an open transaction.
func (c *copiers) unstable() (partitions []int64) {
	offsets, err := c.admin.FetchOffsets(kadm.RequireStable(c.Context()), c.name)
	testutil.Must(c, err)
	offsets.Each(func(o kadm.OffsetResponse) {
		if errors.Is(o.Err, kerr.UnstableOffsetCommit) {
			partitions = append(partitions, int64(o.Partition))
		}
	})
	return partitions
}

// audit ends the input. It checks that every input has exactly one output, in order, and that every verdict was true.
func (c *copiers) audit() {
	c.stopInput()
	testutil.Await(c, 2*patience, func() error {
		offsets, err := c.admin.FetchOffsets(c.Context(), c.name)
		for p := range int32(copiedPartitions) {
			if o, _ := offsets.Lookup(c.name+"-in", p); o.At != c.sent {
				return fmt.Errorf("partition %d is at offset %d of %d: %v", p, o.At, c.sent, err)
			}
		}
		return nil
	})
	next := make([]int64, copiedPartitions)
	written := map[int64]bool{}
	for _, r := range c.readOutput() {
		if r.Attrs.IsControl() {
			continue
		}
		var partition, offset, write int64
		var pid int
		_, err := fmt.Sscan(string(r.Value), &partition, &offset, &write, &pid)
		testutil.Must(c, err)
		if offset != next[partition] {
			c.Errorf("partition %d: the output has offset %d where %d is due; process %d wrote it at %s with epoch %d",
				partition, offset, next[partition], pid, r.Timestamp.Format(time.StampMilli), r.ProducerEpoch)
		}
		next[partition] = offset + 1
		written[write] = true
	}
	if slices.Min(next) != c.sent {
		c.Errorf("the output ends at %v, want %d", next, c.sent)
	}
	for verdict, want := range map[string]bool{"accepted": true, "refused": false} {
		for write := range c.reported(verdict, time.Time{}) {
			if written[write] != want {
				c.Errorf("write %d was %s, and its presence in the output is %v", write, verdict, written[write])
			}
		}
	}
	testutil.Figure(c, "%d records checked; %d writes were refused", c.sent*copiedPartitions, len(c.reported("refused", time.Time{})))
}

// readOutput returns the committed records and the markers. It reads to the high watermarks, so it also fails if a transaction stays open.
func (c *copiers) readOutput() (records []*kgo.Record) {
	ctx, cancel := context.WithTimeout(c.Context(), patience)
	defer cancel()
	ends, err := c.admin.ListEndOffsets(ctx, c.name+"-out")
	testutil.Must(c, cmp.Or(err, ends.Error()))
	reader, err := kgo.NewClient(kgo.SeedBrokers(c.brokers...), kgo.ConsumeTopics(c.name+"-out"), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	testutil.Must(c, err)
	defer reader.Close()
	next := map[int32]int64{}
	for partition, end := range ends[c.name+"-out"] {
		for next[partition] < end.Offset {
			fetches := reader.PollFetches(ctx)
			testutil.Must(c, fetches.Err())
			for _, r := range fetches.Records() {
				next[r.Partition] = r.Offset + 1
				records = append(records, r)
			}
		}
	}
	return records
}
