package kafka

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/tenure-go/tenure/internal/hookutil"
	"github.com/tenure-go/tenure/internal/retry"
	"github.com/tenure-go/tenure/internal/usercode"
	"github.com/tenure-go/tenure/internal/wake"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

// HookLag is an optional hook in Config.Hooks. A [Worker] calls it for each owned partition every 10 seconds, and soon after
// each start of Work. It continues for a partition that it has given up after a failure, and reports 0 once that has another owner.
type HookLag interface{ OnLag(LagEvent) }

// LagEvent gives the number of offsets between a partition's committed position and the end of its log. It is the same type as
// sink.LagEvent.
type LagEvent = struct {
	Group, Topic string
	Partition    int32
	Lag          int64
}

func init() { hookutil.Register[HookLag]() }

const (
	lagInterval    = 10 * time.Second
	minLagInterval = time.Second
	// minReportInterval keeps a producer whose transactions are always long from filling the log.
	minReportInterval = time.Hour
)

// lagWatcher compares the positions of all partitions with their logs, with a few requests for each broker. It leaves out a
// partition whose request fails.
type lagWatcher struct {
	w      *Worker
	hooks  []HookLag
	waits  map[*Partition]transactionWait
	vacant map[txnclient.TopicPartition]bool // The partitions that had no owner at the last sample.
}

// transactionWait is a partition's last wait for an open transaction.
type transactionWait struct {
	offset   int64
	since    time.Time
	reported time.Time
}

func (w *Worker) watchLag(ctx context.Context) {
	l := lagWatcher{w: w, waits: map[*Partition]transactionWait{}, vacant: map[txnclient.TopicPartition]bool{}}
	var started wake.Signal
	ownership.Each(w.cfg.Hooks, func(h HookLag) {
		l.hooks = append(l.hooks, h)
		started = w.sampleLag
	})
	for retry.Sleep(ctx, minLagInterval) == nil {
		select {
		case <-ctx.Done():
			return
		case <-started:
		case <-time.After(lagInterval - minLagInterval):
		}
		l.sample(ctx)
	}
}

func (l lagWatcher) sample(ctx context.Context) {
	maps.DeleteFunc(l.waits, func(p *Partition, _ transactionWait) bool { return p.Tenure().State().Terminal() })
	partitions := l.w.startedPartitions()
	keys := slices.Collect(maps.Keys(partitions))
	client := l.w.client
	// The end is listed first. Otherwise new records would look like an open transaction.
	ends := client.ListOffsets(ctx, keys, -1, 0)
	if isolation := l.w.fetcher.Isolation(); isolation != 0 {
		for key, stable := range client.ListOffsets(ctx, keys, -1, isolation) {
			if stable < ends[key] && partitions[key].Tenure().State() == ownership.Held {
				l.checkWait(ctx, partitions[key], stable)
			}
		}
	}
	if len(l.hooks) == 0 {
		return
	}
	l.followVacancies(partitions)
	for key, start := range client.ListOffsets(ctx, slices.Collect(maps.Keys(ends)), -2, 0) {
		next := start
		if p := partitions[key]; !p.stream.IsRecreated() {
			next = max(start, p.nextToRead())
		}
		l.publish(key, max(0, ends[key]-next))
	}
}

// followVacancies withdraws the lag of a vacant partition that has found another owner. No transition tells the hooks that.
func (l lagWatcher) followVacancies(partitions map[txnclient.TopicPartition]*Partition) {
	for key := range l.vacant {
		if partitions[key] == nil {
			l.publish(key, 0)
		}
	}
	clear(l.vacant)
	for key, p := range partitions {
		if p.Tenure().State().Terminal() {
			l.vacant[key] = true
		}
	}
}

func (l lagWatcher) publish(key txnclient.TopicPartition, lag int64) {
	e := LagEvent{Group: l.w.cfg.Group, Topic: key.Topic, Partition: key.Partition, Lag: lag}
	for _, h := range l.hooks {
		_ = usercode.Call(func() error {
			h.OnLag(e)
			return nil
		})
	}
}

// checkWait reports a transaction that has been open for two samples, if the partition has read everything before it.
func (l lagWatcher) checkWait(ctx context.Context, p *Partition, stable int64) {
	wait, known := l.waits[p]
	if !known || wait.offset != stable {
		l.waits[p] = transactionWait{offset: stable, since: time.Now(), reported: wait.reported}
		return
	}
	isReported := wait.reported.After(wait.since) || time.Since(wait.reported) < minReportInterval
	if isReported || time.Since(wait.since) < lagInterval || !p.awaitsRecords() {
		return
	}
	wait.reported = time.Now()
	l.waits[p] = wait
	p.report(1, fmt.Errorf("%s waits at offset %d for an open transaction of %s; it continues when that transaction ends or times out, "+
		"and 'kafka-transactions.sh find-hanging' shows whether it hangs", p.g.Slot(), stable, l.w.client.ProducerAt(ctx, p.key(), stable)))
}

// startedPartitions returns the partitions whose offset has been read, if they are held or have no later owner after a failure.
func (w *Worker) startedPartitions() map[txnclient.TopicPartition]*Partition {
	w.mu.Lock()
	all := slices.Collect(maps.Values(w.partitions))
	w.mu.Unlock()
	started := map[txnclient.TopicPartition]*Partition{}
	for _, p := range all {
		pinned := p.stream.Topic().Partitions > 0
		if pinned && (p.Tenure().State() == ownership.Held || p.isLeftVacant()) {
			started[p.key()] = p
		}
	}
	return started
}

// isLeftVacant reports whether this member is the last owner of a partition that it cannot start now.
func (p *Partition) isLeftVacant() bool {
	if !p.Tenure().State().Terminal() || p.w.health.MayClaim(p.g.Number()) {
		return false
	}
	log, err := p.w.own.member.Log()
	return err == nil && log.IsSlotTenure(p.g.Slot(), p.Tenure().Token())
}

// nextToRead returns the offset from which lag is counted.
func (p *Partition) nextToRead() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.loop.Target.Kind().External { // Such work need not commit. It is done with all but its last batch.
		read := p.stream.State()
		return read.Position.Offset - int64(len(read.LastBatch))
	}
	return p.loop.NextToRead(p.start)
}

func (p *Partition) awaitsRecords() bool {
	read := p.stream.State()
	return read.Empty && len(read.LastBatch) == 0 && read.Err == nil
}
