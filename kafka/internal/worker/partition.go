package worker

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/base/usercode"
	"github.com/tenure-go/tenure/internal/records/blame"
	"github.com/tenure-go/tenure/internal/records/partition"
	"github.com/tenure-go/tenure/kafka/internal/fetch"
	"github.com/tenure-go/tenure/kafka/internal/slotgroup"
	"github.com/tenure-go/tenure/kafka/internal/state"
	"github.com/tenure-go/tenure/kafka/internal/txn"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

// Partition is the engine of kafka.Partition, which has the documentation of the exported methods. Package kafka converts the
// pointer, so an exported field or an exported method of input would become part of its API.
type Partition struct {
	w      *Worker
	g      *slotgroup.Grant
	loop   *partition.Loop
	*input // the first of inputs
	inputs []*input
	join   *fetch.Join  // nil with one input
	store  *state.Store // nil without state
	timers partitionTimers
	writer atomic.Pointer[partitionWriter] // nil without transactions

	commits         atomic.Int32 // the calls of CommitWith in progress
	inDoubt         atomic.Bool  // a transaction has had an unknown outcome since the offsets were read
	outputPerRecord atomic.Int64 // the bytes that CommitWith wrote for each record of its batch, or 0

	plainCommit   ctxutil.Mutex
	unknownCommit txnclient.Commit // the last plain commit whose outcome is unknown; guarded by plainCommit

	commitTurn ctxutil.Mutex // see lockCommits
	// An attempt sets these before it allows commits with setFailed(nil).
	layout    layout
	workState *state.Buffer // nil unless Work has state

	idleSince time.Time // the time of the last batch or check of the topics; only Work's goroutine uses it

	mu         sync.Mutex
	markers    *fetch.MarkerWait // of the last takeover; nil without shared transactions
	rejections blame.Count       // the count of dead letters that the next commit stores
	taken      time.Time         // when the last batch left the buffers
	failed     error             // see setFailed

	partitionAccess
}

func newPartition(w *Worker, g *slotgroup.Grant) *Partition {
	p := &Partition{w: w, g: g, plainCommit: make(ctxutil.Mutex, 1), commitTurn: make(ctxutil.Mutex, 1)}
	access.Of(&p.partitionAccess).p = p
	p.input = p.addInput(g.Partition().Topic)
	if len(w.cfg.Joined) > 0 {
		streams := []*fetch.Stream{p.stream}
		for _, topic := range w.cfg.Joined {
			streams = append(streams, p.addInput(topic).stream)
		}
		p.join = fetch.NewJoin(streams)
	}
	if w.cfg.StateTopic != "" {
		p.store = state.NewStore(txnclient.TopicPartition{Topic: w.cfg.StateTopic, Partition: p.ID()}, &w.stateBudget)
		p.store.AllowsTimers = w.cfg.OnTimer != nil
	}
	p.loop = p.newLoop()
	return p
}

var errOwnOffsets = ownership.Invalid("WorkerConfig.StateTopic or CoPartitioned", "set", "must not be set for Poll, StartAtEpoch and CommitOffset", "use Next and CommitWith")

// Tenure implements kafka.Partition.Tenure.
func (p *Partition) Tenure() *ownership.Tenure { return p.g.Tenure() }

// Topic implements kafka.Partition.Topic.
func (p *Partition) Topic() string { return p.key.Topic }

// TopicID implements kafka.Partition.TopicID.
func (p *Partition) TopicID() [16]byte { return p.stream.Topic().ID }

// ID implements kafka.Partition.ID.
func (p *Partition) ID() int32 { return p.key.Partition }

// Start implements kafka.Partition.Start.
func (p *Partition) Start() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.start
}

// StartEpoch implements kafka.Partition.StartEpoch.
func (p *Partition) StartEpoch() int32 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.startEpoch
}

// partitionWriter is the result of a takeover.
type partitionWriter struct {
	txn    *txn.Writer
	public any // The result of Config.NewWriter for txn.
}

// PublicWriter returns the *kafka.Writer of the last takeover, or nil without transactions.
func (p *Partition) PublicWriter() any {
	if w := p.writer.Load(); w != nil {
		return w.public
	}
	return nil
}

// txnWriter returns the writer of the last takeover, or nil without transactions.
func (p *Partition) txnWriter() *txn.Writer {
	if w := p.writer.Load(); w != nil {
		return w.txn
	}
	return nil
}

// awaitsVerdict reports whether a write waits for the brokers. It takes no lock.
func (p *Partition) awaitsVerdict() bool {
	w := p.txnWriter()
	return w != nil && w.IsWaiting()
}

// Next implements kafka.Partition.Next.
func (p *Partition) Next(ctx context.Context) ([]*kgo.Record, error) {
	if err := p.startPoll(ctx); err != nil {
		return nil, err
	}
	for {
		if due := p.takeTimers(ctx); len(due) > 0 {
			return due, nil
		}
		batch, changed, err := p.tryPoll(ctx)
		if err != nil || len(batch.Records) > 0 {
			return batch.Records, err
		}
		if changed {
			continue
		}
		timeout, err := p.checkIdle(ctx)
		if err != nil {
			return nil, ctxutil.CauseOr(ctx, err)
		}
		if err := p.commitMarkers(ctx); err != nil {
			timeout = time.After(time.Second)
		}
		p.awaitChange(ctx, timeout)
	}
}

// Poll implements kafka.Partition.Poll.
func (p *Partition) Poll(ctx context.Context) (fetch.Batch, error) {
	if p.w.cfg.Aligned {
		return fetch.Batch{}, errOwnOffsets
	}
	if err := p.startPoll(ctx); err != nil {
		return fetch.Batch{}, err
	}
	for {
		if batch, changed, err := p.tryPoll(ctx); changed || err != nil {
			return batch, err
		}
		p.awaitChange(ctx, nil)
	}
}

// startPoll begins a call of Next or Poll.
func (p *Partition) startPoll(ctx context.Context) error {
	if ctx == nil {
		return ctxutil.ErrNil
	}
	p.loop.Polling()
	p.w.fetcher.PollStarted(ctx)
	return nil
}

// tryPoll returns the next batch without waiting.
func (p *Partition) tryPoll(ctx context.Context) (batch fetch.Batch, changed bool, err error) {
	p.Tenure().Progress()
	if err := p.Tenure().Ensure(0); err != nil {
		return fetch.Batch{}, false, err
	}
	if ctx.Err() != nil {
		return fetch.Batch{}, false, context.Cause(ctx)
	}
	batch, changed, err = p.take()
	for _, in := range p.inputs {
		in.stream.RequestMore()
	}
	if len(batch.Records) > 0 {
		p.timers.observe(batch.Records)
		p.loop.Delivering(ctx, batch.Records)
		p.w.fetcher.Delivered(batch.Records)
	}
	return batch, changed, err
}

// take removes the next batch from the buffer. Buffered records come before a fetch error.
func (p *Partition) take() (_ fetch.Batch, changed bool, _ error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.failed != nil {
		return fetch.Batch{}, false, p.failed
	}
	batch, changed, err := p.takeFromInputs()
	if len(batch.Records) > 0 {
		p.noteTaken()
	}
	return batch, changed, err
}

// noteTaken must be called after each removal of records from the buffers. The caller holds mu.
func (p *Partition) noteTaken() {
	p.taken = time.Now()
	p.idleSince = p.taken
	for _, in := range p.inputs {
		if delivered := in.stream.State().LastBatch; len(delivered) > 0 {
			in.rewind(delivered[0].Record.Offset) // After StartAtEpoch or a truncation of the log, a record can precede the committed offset.
		}
	}
}

// takeFromInputs removes the next batch from the buffers. It combines the limits on the batch's size: the output that fits one commit,
// the memory for the fetch hooks, and the records allowed before timers are checked. Loop.BatchSize applies the remaining ones.
func (p *Partition) takeFromInputs() (_ fetch.Batch, changed bool, _ error) {
	beforeTimers := p.timers.recordLimit()
	if beforeTimers == 0 {
		return fetch.Batch{}, false, p.fetchError()
	}
	limit := func(read fetch.State) int {
		return p.loop.BatchSize(min(p.commitLimit(read), p.w.fetcher.MaxRecords(), beforeTimers))
	}
	if p.join == nil {
		return p.stream.Take(limit)
	}
	batch, err := p.join.Take(limit(p.stream.State()))
	return batch, len(batch.Records) > 0, err
}

// fetchError returns why an input has stopped fetching, or nil.
func (p *Partition) fetchError() (err error) {
	for _, in := range p.inputs {
		err = cmp.Or(err, in.stream.State().Err)
	}
	return err
}

// extendBatch adds up to limit records to the last batch without waiting, and returns them. It does not count as progress for the
// tenure's stall watchdog. It leaves errors and gaps to the next call of Next.
func (p *Partition) extendBatch(ctx context.Context, limit int) (records []*kgo.Record) {
	if limit <= 0 || !p.loop.MayExtend() || p.areTimersDue() {
		return nil
	}
	limit = min(limit, p.timers.recordLimit())
	if limit == 0 {
		return nil
	}
	if p.join == nil {
		records = p.stream.Extend(limit)
	} else {
		records = p.join.Extend(limit)
	}
	for _, in := range p.inputs {
		in.stream.RequestMore()
	}
	if len(records) == 0 {
		return nil
	}
	p.mu.Lock()
	p.noteTaken()
	p.mu.Unlock()
	p.timers.observe(records)
	p.loop.Extending()
	p.w.fetcher.PollStarted(ctx)
	p.w.fetcher.Delivered(records)
	return records
}

// releaseCommitted removes the committed records from the last batch, which makes room for extendBatch.
func (p *Partition) releaseCommitted() {
	for i, at := range p.committedPositions() {
		p.inputs[i].stream.Release(at.Offset)
	}
}

// awaitChange waits until tryPoll may have a result, or must run again to satisfy the watchdog.
func (p *Partition) awaitChange(ctx context.Context, timeout <-chan time.Time) {
	select {
	case <-p.stream.Changed():
	case <-timeout:
	case <-p.timers.nextCheck():
	case <-p.progressDue():
	case <-ctx.Done():
	case <-p.Tenure().Context().Done():
	}
}

func (p *Partition) progressDue() <-chan time.Time {
	if stall := p.w.cfg.Timing.Stall; stall > 0 {
		return time.After(stall / 4)
	}
	return nil
}

// receive waits for c and reports progress meanwhile: waiting for brokers or for a backoff is not stalled work.
func receive[T any](ctx context.Context, p *Partition, c <-chan T) (value T, err error) {
	for {
		p.Tenure().Progress()
		select {
		case <-p.progressDue():
		case value = <-c:
			p.Tenure().Progress()
			return value, nil
		case <-ctx.Done():
			return value, context.Cause(ctx)
		}
	}
}

// withProgress reports progress until a wait for the brokers returns.
func (p *Partition) withProgress(wait func() error) error {
	done := make(chan error, 1)
	go func() { done <- usercode.Call(wait) }()
	err, _ := receive(context.Background(), p, done)
	return err
}

// StartAtEpoch implements kafka.Partition.StartAtEpoch.
func (p *Partition) StartAtEpoch(ctx context.Context, at kgo.EpochOffset) error {
	if ctx == nil {
		return ctxutil.ErrNil
	}
	if p.w.cfg.Aligned {
		return errOwnOffsets
	}
	if at.Offset < 0 {
		return ownership.Invalid("offset", at.Offset, "must not be negative", "omit the call to start at the committed offset")
	}
	if p.stream.State().Delivered >= 0 {
		return ownership.Invalid("offset", at.Offset, "must be given before the first Next", "return an error from Work to start again")
	}
	p.w.external.Store(true)
	_, err := receive(ctx, p, p.stream.StartAt(at))
	return err
}

func (p *Partition) report(kind ownership.TroubleKind, err error) {
	p.loop.Report(ownership.TroubleEvent{Kind: kind, Resource: p.g.Slot(), Attempt: 1, Err: err})
}
