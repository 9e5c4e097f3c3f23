package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/base/usercode"
	"github.com/tenure-go/tenure/internal/records/blame"
	"github.com/tenure-go/tenure/internal/records/partition"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/kafka/internal/fetch"
	"github.com/tenure-go/tenure/kafka/internal/slotgroup"
	"github.com/tenure-go/tenure/kafka/internal/state"
	"github.com/tenure-go/tenure/kafka/internal/timers"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

const (
	// maxBusyTime is how long a test waits for an idle partition, in virtual time. It ends an endless outage and a call that hangs.
	maxBusyTime = 24 * time.Hour
	// offlineTenure outlasts every test. A synctest bubble starts in the year 2000, and its clock ends in 2262.
	offlineTenure = 250 * 365 * 24 * time.Hour
)

// offlinePartition runs a partition of an Offline in its own goroutine, so timers fire whoever advances the clock. It is the link of its
// handlers. The test reaches logs and the store only through whenIdle.
type offlinePartition struct {
	*Partition
	offline  *Offline
	driver   *ownership.Driver
	requests chan func()
	stop     context.CancelCauseFunc
	stopped  context.Context // Its cause is the failure of the test.
	done     chan struct{}
	failure  atomic.Pointer[error] // Of the last attempt, until the next commit.

	logs        []memoryLog // The uncommitted records of each input.
	storedCount blame.Count
}

func startOfflinePartition(o *Offline, topic string) *offlinePartition {
	at := txnclient.TopicPartition{Topic: topic}
	driver := ownership.NewDriver(ownership.DriverConfig{Resource: at.String(), Owner: o.w.base.Config().Owner, Token: 1})
	end := driver.Now().Add(offlineTenure)
	driver.Confirm(end, end)
	p := &offlinePartition{
		Partition: newPartition(o.w, slotgroup.OfflineGrant(at, driver)),
		offline:   o,
		driver:    driver,
		requests:  make(chan func()),
		done:      make(chan struct{}),
	}
	p.stopped, p.stop = context.WithCancelCause(context.Background())
	p.logs = make([]memoryLog, len(p.inputs))
	p.loop.Loaded(nil, make([]sinkctl.Position, len(p.inputs))...)
	if p.store != nil {
		p.store.Clear()
	}
	go func() {
		defer close(p.done)
		p.stop(p.run(p.stopped))
	}()
	return p
}

func (p *offlinePartition) close() {
	p.stop(ownership.ErrClosed)
	p.driver.Abandon(ownership.ErrClosed)
	select {
	case <-p.done:
	case <-time.After(maxBusyTime): // A call ignores its context. The bubble reports its goroutine.
	}
}

// run repeats the attempts until one blocks the partition.
func (p *offlinePartition) run(ctx context.Context) error {
	var backoff retry.Backoff
	for ctx.Err() == nil {
		p.rewindToCommitted()
		err := usercode.Call(func() error { return handleRecords(ctx, ctx, p.Partition, p) })
		if errors.Is(err, partition.ErrRestart) {
			continue
		}
		if errors.Is(err, usercode.ErrGoexit) { // The call has probably used t.Fatal, which each retry would repeat.
			return err
		}
		if panicked, ok := errors.AsType[*usercode.PanicError](err); ok && panicked.Cause == errNilState { // Only a deploy ends that.
			return err
		}
		if _, bad := blame.RecordOf(err); bad || partition.IsBlocked(err) {
			return fmt.Errorf("%s is blocked: %w", p.name(), err)
		}
		if p.failure.Swap(&err) == nil {
			backoff = retry.Backoff{Min: time.Second, Max: 30 * time.Second}
		}
		_ = retry.Sleep(ctx, backoff.Next())
	}
	return nil
}

// rewindToCommitted prepares an attempt, as a Worker on Kafka does from the group's offsets.
func (p *offlinePartition) rewindToCommitted() {
	var streams []*fetch.Stream
	for i, in := range p.inputs {
		in.stream.Reset(p.logs[i].start())
		in.stream.Append(p.logs[i].records)
		streams = append(streams, in.stream)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.rejections = p.storedCount
	if p.join != nil {
		p.join = fetch.NewJoin(streams)
	}
}

// whenIdle runs f in the partition's goroutine, once all records are committed and no timer may fire yet. It then waits for that
// condition again.
func (p *offlinePartition) whenIdle(f func()) error {
	limit := time.NewTimer(maxBusyTime)
	defer limit.Stop()
	// The first request makes the partition check its timers, in case one is due at this very instant.
	for _, request := range []func(){func() {}, f, func() {}} {
		select {
		case p.requests <- request:
		case <-limit.C:
			p.stop(p.busyError())
		case <-p.stopped.Done():
		}
		if err := context.Cause(p.stopped); err != nil {
			return err
		}
	}
	return nil
}

func (p *offlinePartition) busyError() error {
	if failure := p.failure.Load(); failure != nil {
		return fmt.Errorf("%s still fails after %v of virtual time: %w", p.name(), maxBusyTime, *failure)
	}
	call := "Handle"
	if timer := p.timers.running.earliest(); timer != "" {
		call = "OnTimer for " + timer.Describe()
	}
	return fmt.Errorf("%s is still busy after %v of virtual time, in a call of %s; give the call a timeout, or let it take less time", p.name(), maxBusyTime, call)
}

// append takes the records that belong to the partition's inputs.
func (p *offlinePartition) append(records []*kgo.Record) {
	for i, in := range p.inputs {
		log := &p.logs[i]
		known := len(log.records)
		for _, r := range records {
			if r.Topic == in.key.Topic {
				log.append(r)
			}
		}
		in.stream.Append(log.records[known:])
	}
}

// next is Partition.Next without its requests to the brokers.
func (p *offlinePartition) next(ctx context.Context) ([]*kgo.Record, error) {
	if err := p.startPoll(ctx); err != nil {
		return nil, err
	}
	for {
		if due := p.takeTimers(ctx); len(due) > 0 {
			return due, nil
		}
		batch, _, err := p.tryPoll(ctx)
		if err != nil || len(batch.Records) > 0 {
			return batch.Records, err
		}
		requests := p.requests
		if slices.ContainsFunc(p.logs, func(log memoryLog) bool { return len(log.records) > 0 }) { // They wait for room in the state.
			requests = nil
		}
		select {
		case request := <-requests:
			request()
		case <-p.nextTimerCheck(requests == nil):
		case <-ctx.Done():
		}
	}
}

// nextTimerCheck skips the rounds of the timers.Clock in which nothing can happen. So the real time of a test depends on the number of its
// timers, and not on its virtual time.
func (p *offlinePartition) nextTimerCheck(recordsWait bool) <-chan time.Time {
	if p.timers.clock == nil || recordsWait {
		return p.timers.nextCheck()
	}
	first := p.store.FirstTimer()
	if first == timers.None {
		return nil
	}
	return time.After(max(p.timers.clock.NextCheck(), time.Until(first.Time())))
}

func (p *offlinePartition) commit(_ context.Context, through *kgo.Record, output []*kgo.Record, writes []state.Write) (fence.Verdict, error) {
	positions, merged, err := p.positionsAfter(through)
	if err := errors.Join(err, p.w.checkOutput(output)); err != nil {
		return fence.NotApplied, err
	}
	transact := func(changes []*kgo.Record, _ state.Content) (fence.Verdict, error) {
		if err := p.offline.limits.Check(output, changes); err != nil {
			return fence.NotApplied, err
		}
		p.offline.appendOutput(output)
		p.storePositions(positions, merged)
		return fence.Accepted, nil
	}
	if p.store == nil {
		return transact(nil, state.Content{})
	}
	verdict, err := p.store.Commit(writes, transact)
	return verdict, blockIfStateFull(err)
}

// storePositions takes the results of positionsAfter.
func (p *offlinePartition) storePositions(positions []kgo.EpochOffset, merged int) {
	for i, in := range p.inputs {
		at := positions[i]
		p.logs[i].removeBefore(max(0, at.Offset))
		in.setCommitted(txnclient.Commit{TopicPartition: in.key, Offset: at.Offset, Epoch: at.Epoch, Floor: in.committed})
	}
	if p.join != nil {
		p.join.Committed(merged)
	}
	p.storedCount = p.rejections
	p.failure.Store(nil)
}

// storeCount stores nothing, because it precedes a block, which ends the test.
func (*offlinePartition) storeCount(context.Context, blame.Count) error { return nil }

func (*offlinePartition) commitBytes() int { return maxCommitBytes }

func (*offlinePartition) changesOutput() bool { return false }
