package worker

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

// groupWatcher follows every partition of the group, whoever has it. It has three rules:
//
//  1. A partition is stalled while a record waits in it and its position stays the same. The position is the group's offset,
//     unless this process has the partition.
//  2. Transaction markers and aborted records do not count as waiting records, because other clients commit only up to their last record.
//  3. A partition whose offsets cannot be read keeps its last lag, and is stalled.
type groupWatcher struct {
	w          *Worker
	partitions map[txnclient.TopicPartition]*partitionProgress
}

type partitionProgress struct {
	position int64
	next     int64 // No record waits between position and this offset.
	waiting  bool  // A fetch has found a record after next.
	lag      int64
	since    time.Time // The last sample at which the partition was not stalled.
}

// findRecordAfter is how long a partition must be stalled before a fetch checks whether a real record waits in it, and not only markers
// or aborted records (rule 2). A busy partition never reaches it, and costs no fetch.
const findRecordAfter = 3 * lagInterval

func (w *Worker) watchGroup(ctx context.Context) {
	hasHook := false
	ownership.Each(w.cfg.Hooks, func(ownership.HookGroupLag) { hasHook = true })
	g := groupWatcher{w: w, partitions: map[txnclient.TopicPartition]*partitionProgress{}}
	for pause := minLagInterval; hasHook && retry.Sleep(ctx, pause) == nil; pause = w.client.PollInterval(lagInterval) {
		sampled := time.Now()
		err := g.sample(ctx)
		if ctx.Err() != nil {
			return
		}
		if err != nil { // The failure can take many seconds, and they count (rule 3).
			sampled = time.Now()
		}
		e := ownership.GroupLagEvent{Group: w.cfg.Group, Err: err}
		for _, p := range g.partitions {
			e.Lag += p.lag
			e.Stalled = max(e.Stalled, sampled.Sub(p.since))
		}
		notify(w, func(h ownership.HookGroupLag) { h.OnGroupLag(e) })
	}
}

func (g groupWatcher) sample(ctx context.Context) error {
	reading, stop := context.WithTimeout(ctx, kclient.StepTimeout(g.w.client.Timeout))
	defer stop()
	positions, err := g.readPositions(reading)
	if err != nil {
		return err
	}
	g.notePositions(positions)
	ends := g.w.client.ListOffsets(ctx, slices.Collect(maps.Keys(positions)), -1, 0)
	starts := g.w.client.ListOffsets(ctx, slices.Collect(maps.Keys(ends)), -2, 0)

	ctx, cancel := context.WithTimeout(ctx, g.w.client.Timeout) // The next sample makes the remaining fetches.
	defer cancel()
	for key, start := range starts {
		p := g.partitions[key]
		if p.next > ends[key] { // The log was truncated or recreated.
			p.next = p.position
		}
		if p.next < start {
			p.next = start
			p.waiting = false
		}
		if p.next < ends[key] && !p.waiting && time.Since(p.since) >= findRecordAfter {
			p.next, p.waiting = g.w.client.FindRecord(ctx, key, p.next)
		}
		p.lag = max(0, ends[key]-p.next)
		if p.lag == 0 {
			p.since = time.Now()
		}
	}
	return nil
}

// notePositions ends the stalls of the partitions that have moved.
func (g groupWatcher) notePositions(positions map[txnclient.TopicPartition]int64) {
	moved := map[int32]bool{}
	for key, position := range positions {
		if g.partitions[key] == nil {
			g.partitions[key] = &partitionProgress{position: -1}
		}
		if p := g.partitions[key]; p.position != position {
			*p = partitionProgress{position: position, next: position, lag: p.lag, since: time.Now()}
			moved[key.Partition] = true
		}
	}
	for key, p := range g.partitions {
		if _, exists := positions[key]; !exists {
			delete(g.partitions, key)
		}
		if g.w.cfg.CoPartitioned && moved[key.Partition] { // A joined topic waits for the older records of the others.
			p.since = time.Now()
		}
	}
}

// readPositions returns 0 for a partition without an offset.
func (g groupWatcher) readPositions(ctx context.Context) (map[txnclient.TopicPartition]int64, error) {
	keys, err := g.listPartitions(ctx)
	if err != nil {
		return nil, err
	}
	// A report does not need a proven coordinator, which would cost a commit.
	offsets, err := g.w.client.FetchOffsets(ctx, g.w.client.Kgo, false, keys...)
	if err != nil {
		return nil, err
	}
	own := g.w.startedPartitions()
	positions := map[txnclient.TopicPartition]int64{}
	for _, key := range keys {
		switch in := own[key]; {
		case offsets[key].Err != nil:
			return nil, offsets[key].Err
		case in != nil:
			positions[key] = in.position()
		case !g.onlyOwnerKnows(key):
			positions[key] = max(0, offsets[key].Offset)
		}
	}
	return positions, nil
}

func (g groupWatcher) listPartitions(ctx context.Context) (keys []txnclient.TopicPartition, _ error) {
	counts, err := g.countPartitions(ctx)
	for topic, count := range counts {
		for number := range count {
			keys = append(keys, txnclient.TopicPartition{Topic: topic, Partition: number})
		}
	}
	return keys, err
}

// countPartitions fails for a missing topic only if Config.Topics names it.
func (g groupWatcher) countPartitions(ctx context.Context) (map[string]int32, error) {
	if g.w.cfg.Pattern != nil {
		return g.w.matchedCounts(), nil
	}
	counts := map[string]int32{}
	for _, topic := range g.w.cfg.Topics {
		partitions, err := g.w.client.Partitions(ctx, topic, txnclient.MetadataMaxAge)
		if err != nil {
			return nil, err
		}
		counts[topic] = int32(len(partitions))
	}
	return counts, nil
}

// onlyOwnerKnows reports whether another Worker has the partition, and stores its own offsets. Such work need not commit, so its
// owner reports the partition. A sink has no Work, and always commits.
func (g groupWatcher) onlyOwnerKnows(key txnclient.TopicPartition) bool {
	if g.w.cfg.Work == nil || !g.w.external.Load() {
		return false
	}
	log, err := g.w.member.Log()
	if err != nil {
		return false
	}
	holder := log.Holder(key.String(), key.String())
	return holder.Token != 0 && holder.Owner != g.w.base.Config().Owner
}
