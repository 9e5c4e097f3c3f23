package worker

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

const (
	lagInterval    = 10 * time.Second
	minLagInterval = time.Second
	// minReportInterval keeps a producer whose transactions are always long from filling the log.
	minReportInterval = time.Hour
	// longTransaction is how long a partition must wait for an open transaction before its status shows the wait. It is the default
	// timeout of a Java producer's transactions.
	longTransaction = time.Minute
)

// lagWatcher compares the positions of all partitions with their logs, with a few requests for each broker. It leaves out a
// partition whose request fails.
type lagWatcher struct {
	w       *Worker
	hasHook bool
	waits   map[*input]transactionWait
	vacant  map[txnclient.TopicPartition]bool // At the last sample, the partitions of joined topics and those whose tenure had ended.
}

// transactionWait is a partition's last wait for an open transaction.
type transactionWait struct {
	offset   int64
	since    time.Time
	reported time.Time
}

func (w *Worker) watchLag(ctx context.Context) {
	w.background.Go(func() { w.watchGroup(ctx) })
	l := lagWatcher{w: w, waits: map[*input]transactionWait{}, vacant: map[txnclient.TopicPartition]bool{}}
	var started wake.Signal
	ownership.Each(w.cfg.Hooks, func(ownership.HookLag) {
		l.hasHook = true
		started = w.sampleLag
	})
	for retry.Sleep(ctx, minLagInterval) == nil {
		select {
		case <-ctx.Done():
			return
		case <-started:
		case <-time.After(w.client.PollInterval(lagInterval) - minLagInterval):
		}
		l.sample(ctx)
	}
}

func (l lagWatcher) sample(ctx context.Context) {
	maps.DeleteFunc(l.waits, func(in *input, _ transactionWait) bool { return in.p.Tenure().State().Terminal() })
	partitions := l.w.startedPartitions()
	l.publishStateSizes(partitions)
	keys := slices.Collect(maps.Keys(partitions))
	client := l.w.client
	// The end is listed first. Otherwise new records would look like an open transaction.
	listed := time.Now()
	ends := client.ListOffsets(ctx, keys, -1, 0)
	for key, end := range ends {
		if end <= partitions[key].position() {
			l.w.reachedEnds.store(key, logEnd{end, listed})
		}
	}
	if isolation := l.w.fetcher.Isolation(); isolation != 0 {
		for key, stable := range client.ListOffsets(ctx, keys, -1, isolation) {
			if stable < ends[key] && partitions[key].p.Tenure().State() == ownership.Held {
				l.checkWait(ctx, partitions[key], stable)
			}
		}
	}
	if !l.hasHook {
		return
	}
	l.followVacancies(partitions)
	for key, start := range client.ListOffsets(ctx, slices.Collect(maps.Keys(ends)), -2, 0) {
		next := max(start, partitions[key].position())
		l.publish(key, max(0, ends[key]-next))
	}
}

// followVacancies reports a lag of 0 for each partition in l.vacant that this process no longer samples, as when it has found another
// owner. Such a partition has no tenure of its own here, so no change of a tenure's state would tell the hooks to drop its lag.
func (l lagWatcher) followVacancies(partitions map[txnclient.TopicPartition]*input) {
	for key := range l.vacant {
		if partitions[key] == nil {
			l.publish(key, 0)
		}
	}
	clear(l.vacant)
	for key, in := range partitions {
		if in.index > 0 || in.p.Tenure().State().Terminal() {
			l.vacant[key] = true
		}
	}
}

func (l lagWatcher) publish(key txnclient.TopicPartition, lag int64) {
	e := ownership.LagEvent{Group: l.w.cfg.Group, Topic: key.Topic, Partition: key.Partition, Lag: lag}
	notify(l.w, func(h ownership.HookLag) { h.OnLag(e) })
}

func (l lagWatcher) publishStateSizes(partitions map[txnclient.TopicPartition]*input) {
	for _, in := range partitions {
		if in.index == 0 && in.p.store != nil {
			e := ownership.StateSizeEvent{Group: l.w.cfg.Group, Resource: in.name(), Bytes: in.p.summaries()[0].Bytes}
			e.TimerDelay = in.p.store.TimerDelay()
			notify(l.w, func(h ownership.HookStateSize) { h.OnStateSize(e) })
		}
	}
}

// checkWait reports a transaction that has been open for two samples, if the partition has read everything before it.
func (l lagWatcher) checkWait(ctx context.Context, in *input, stable int64) {
	wait, known := l.waits[in]
	if !known || wait.offset != stable {
		l.waits[in] = transactionWait{offset: stable, since: time.Now(), reported: wait.reported}
		return
	}
	if time.Since(wait.since) >= longTransaction && in.awaitsRecords() {
		in.p.loop.AwaitsTransaction(in.index, stable)
	}
	isReported := wait.reported.After(wait.since) || time.Since(wait.reported) < minReportInterval
	if isReported || time.Since(wait.since) < lagInterval || !in.awaitsRecords() {
		return
	}
	wait.reported = time.Now()
	l.waits[in] = wait
	in.p.report(ownership.TroubleWaiting, fmt.Errorf("%s waits at offset %d for an open transaction of %s; it continues when that transaction ends or times out, "+
		"and 'kafka-transactions.sh find-hanging' shows whether it hangs", in.name(), stable, l.w.client.ProducerAt(ctx, in.key, stable)))
}

// startedPartitions returns the partitions whose committed offset has been read, and which this process either holds or has left vacant
// (see isLeftVacant).
func (w *Worker) startedPartitions() map[txnclient.TopicPartition]*input {
	w.mu.Lock()
	all := slices.Collect(maps.Values(w.partitions))
	w.mu.Unlock()
	started := map[txnclient.TopicPartition]*input{}
	for _, p := range all {
		for _, in := range p.inputs {
			pinned := in.stream.Topic().Partitions > 0
			if pinned && (p.Tenure().State() == ownership.Held || p.isLeftVacant()) {
				started[in.key] = in
			}
		}
	}
	return started
}

// isLeftVacant reports whether this member is the last owner of a partition that it cannot start now.
func (p *Partition) isLeftVacant() bool {
	if !p.Tenure().State().Terminal() || p.w.health.MayClaim(p.g.Number()) {
		return false
	}
	log, err := p.w.member.Log()
	return err == nil && log.IsSlotTenure(p.g.Slot(), p.Tenure().Token())
}

// position is nextToRead, or 0 if that is unknown or the topic was recreated.
func (in *input) position() int64 {
	if in.stream.IsRecreated() {
		return 0
	}
	return max(0, in.nextToRead())
}

// nextToRead returns the offset from which lag is counted.
func (in *input) nextToRead() int64 {
	p := in.p
	p.mu.Lock()
	defer p.mu.Unlock()
	// Work that stores its own offsets need not commit. It has finished all records before its last batch.
	if p.loop.Target.Kind().External {
		read := in.stream.State()
		return read.Position.Offset - int64(len(read.LastBatch))
	}
	return p.loop.NextToRead(in.index, in.start)
}

func (in *input) awaitsRecords() bool {
	read := in.stream.State()
	return read.Empty && len(read.LastBatch) == 0 && read.Err == nil
}
