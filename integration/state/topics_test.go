//go:build linux

package state_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
)

// createTopics leaves the changelog to NewWorker.
func (f *fleet) createTopics() {
	ctx := f.t.Context()
	created, err := f.admin.CreateTopics(ctx, partitions, 3, nil, f.credits(), f.debits(), f.spec.Dead)
	testutil.Must(f.t, errors.Join(err, created.Error()))
	_, err = f.admin.CreateTopic(ctx, partitions, 3, map[string]*string{"max.message.bytes": new(fmt.Sprint(maxOutputBytes))}, f.spec.Out)
	testutil.Must(f.t, err)
	f.await(func() error { return kafka.CreateClaimsTopic(ctx, f.spec.Config, kgo.SeedBrokers(f.spec.Brokers...)) })
	f.ends(f.credits(), f.debits(), f.spec.Dead, f.spec.Out) // It waits for the leaders.
}

// compactEagerly keeps the cleaner running. It removes tombstones and markers after the retention.
func (f *fleet) compactEagerly(retention time.Duration) {
	settings := []kadm.AlterConfig{
		{Name: "segment.ms", Value: new("2000")},
		{Name: "min.cleanable.dirty.ratio", Value: new("0.01")},
		{Name: "min.compaction.lag.ms", Value: new("0")},
		{Name: "delete.retention.ms", Value: new(fmt.Sprint(retention.Milliseconds()))},
	}
	f.await(func() error {
		altered, err := f.admin.AlterTopicConfigs(f.t.Context(), settings, f.spec.Changelog)
		if err != nil {
			return err
		}
		return altered[0].Err
	})
}

func (f *fleet) ends(topics ...string) (ends kadm.ListedOffsets) {
	f.t.Helper()
	f.await(func() (err error) {
		ends, err = f.admin.ListEndOffsets(f.t.Context(), topics...)
		return errors.Join(err, ends.Error())
	})
	return ends
}

// awaitCommitted waits for the input that has been sent so far.
func (f *fleet) awaitCommitted() {
	f.t.Helper()
	ends := f.ends(f.spec.Config.Topics...)
	for p := range int32(partitions) {
		sent := ends[f.credits()][p].Offset + ends[f.debits()][p].Offset
		f.until(fmt.Sprint("there is no lag in partition ", p), func() bool { return f.committed()[p] >= sent })
	}
}

// awaitProgress waits until every partition has committed further input.
func (f *fleet) awaitProgress() {
	f.t.Helper()
	for p, before := range f.committed() {
		f.until(fmt.Sprint("there is a commit of partition ", p), func() bool { return f.committed()[p] > before })
	}
}

// committed returns the sum of both topics' offsets for each partition.
func (f *fleet) committed() (sums [partitions]int64) {
	var offsets kadm.OffsetResponses
	f.await(func() (err error) {
		offsets, err = f.admin.FetchOffsets(f.t.Context(), f.spec.Config.Group)
		return errors.Join(err, offsets.Error())
	})
	for _, topic := range f.spec.Config.Topics {
		for p, offset := range offsets[topic] {
			sums[p] += max(0, offset.At)
		}
	}
	return sums
}

// read returns the records and transaction markers of each partition, at least up to its present end.
func (f *fleet) read(topic string, level kgo.IsolationLevel) (records [partitions][]*kgo.Record) {
	unread := f.ends(topic).Offsets()
	unread.DeleteFunc(func(o kadm.Offset) bool { return o.At == 0 })
	cl := f.newClient(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(level), kgo.KeepControlRecords(), kgo.FetchMaxWait(100*time.Millisecond))
	defer cl.Close()
	ctx, cancel := context.WithTimeout(f.t.Context(), patience)
	defer cancel()
	for len(unread) > 0 {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			f.t.Fatalf("reading up to %v: %v", unread, err)
		}
		for r := range fetches.RecordsAll() {
			records[r.Partition] = append(records[r.Partition], r)
			if r.Offset+1 >= unread[topic][r.Partition].At {
				unread.Delete(topic, r.Partition)
			}
		}
	}
	return records
}

// readCommitted also returns the number of records.
func (f *fleet) readCommitted(topic string) (records [partitions][]*kgo.Record, total int) {
	for p, all := range f.read(topic, kgo.ReadCommitted()) {
		records[p] = slices.DeleteFunc(all, func(r *kgo.Record) bool { return r.Attrs.IsControl() })
		total += len(records[p])
	}
	return records, total
}

// storedRecords returns the last record in the changelog of each key that exists.
func (f *fleet) storedRecords() map[string]*kgo.Record {
	changelog, _ := f.readCommitted(f.spec.Changelog)
	stored := map[string]*kgo.Record{}
	for _, r := range slices.Concat(changelog[:]...) {
		stored[string(r.Key)] = r
		if r.Value == nil {
			delete(stored, string(r.Key))
		}
	}
	return stored
}

// timerOf returns the timer of a record in the changelog, or "".
func timerOf(r *kgo.Record) string {
	for _, header := range r.Headers {
		if header.Key == "tenure-timer" {
			return string(header.Value)
		}
	}
	return ""
}

// compactedRecords returns how many offsets each partition of the changelog lacks.
func (f *fleet) compactedRecords() []int {
	removed := make([]int, partitions)
	for p, records := range f.read(f.spec.Changelog, kgo.ReadUncommitted()) {
		removed[p] = int(records[len(records)-1].Offset) + 1 - len(records)
	}
	return removed
}

// changelogReplicas waits until every partition has a leader.
func (f *fleet) changelogReplicas() (details kadm.PartitionDetails) {
	f.until("the changelog has leaders", func() bool {
		topics, _ := f.admin.ListTopics(f.t.Context(), f.spec.Changelog)
		details = topics[f.spec.Changelog].Partitions
		return len(details) == partitions && !slices.ContainsFunc(details.Sorted(), func(p kadm.PartitionDetail) bool { return p.Leader < 0 })
	})
	return details
}

// moveLeaders gives every partition of the changelog another leader.
func (f *fleet) moveLeaders() {
	var plan kadm.AlterPartitionAssignmentsReq
	var all kadm.TopicsSet
	before := f.changelogReplicas()
	for id, p := range before {
		plan.Assign(p.Topic, id, []int32{(p.Leader + 1) % 3, (p.Leader + 2) % 3, p.Leader})
		all.Add(p.Topic, id)
	}
	f.await(func() error {
		results, err := f.admin.AlterPartitionAssignments(f.t.Context(), plan)
		return errors.Join(err, results.Error())
	})
	f.until("the changelog has other leaders", func() bool {
		_, _ = f.admin.ElectLeaders(f.t.Context(), kadm.ElectPreferredReplica, all) // The metadata shows the outcome.
		return !slices.ContainsFunc(f.changelogReplicas().Sorted(), func(p kadm.PartitionDetail) bool { return p.Leader == before[p.Partition].Leader })
	})
}
