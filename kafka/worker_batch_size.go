package kafka

import (
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/batchtime"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
)

// outputEstimate predicts how much Work writes for a batch. CommitWith cannot split a transaction, so the only way to fit
// it to a producer quota is a smaller batch.
type outputEstimate struct {
	batch     int // the records in the last batch
	perRecord int // the bytes that CommitWith wrote for each of them
	measured  bool
}

func (p *Partition) measureOutput(records []*kgo.Record) {
	bytes := 0
	for _, r := range records {
		if r != nil { // the write rejects it
			bytes += txnclient.RecordSize(r)
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.output.perRecord = bytes / max(1, p.output.batch)
	p.output.measured = true
}

// narrowing limits the batches within one that has failed.
type narrowing struct {
	limit int // 0 if there is no limit
	end   int64
}

// narrowingFactor finds one record among 500 with three failures.
const narrowingFactor = 8

// narrow takes the uncommitted records of a failed call of Work. One failure is often a restart, so it changes nothing.
func (p *Partition) narrow(pending []delivery, try int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	end := pending[len(pending)-1].after.Offset
	if try > 1 || pending[0].after.Offset <= p.narrowed.end {
		p.narrowed = narrowing{limit: max(1, len(pending)/narrowingFactor), end: end}
	}
}

// retryAlone gives a failing record a batch of its own, so that its retries repeat no later record.
func (p *Partition) retryAlone(offset int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.narrowed = narrowing{limit: 1, end: offset + 1}
}

// batchTimer keeps a batch well within Timing.Stall. Otherwise a backlog would end every tenure before its first commit.
type batchTimer struct {
	batchtime.Limit
	began time.Time
}

// timesBatches excludes sinks and handlers, which commit within a batch.
func (p *Partition) timesBatches() bool {
	return p.w.own.cfg.Timing.Stall > 0 && !p.w.isSink && p.w.cfg.Handle == nil
}

// timeBatch is called when Work asks for its next batch.
func (p *Partition) timeBatch() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if records := len(p.buffer.lastBatch); records > 0 && p.timesBatches() {
		p.timed.Observe(records, time.Since(p.timed.began), p.w.own.cfg.Timing.Stall/4)
	}
}

// maxBatch returns the limit on the records of the next batch. The caller holds mu.
func (p *Partition) maxBatch() int {
	limit := min(p.w.cfg.MaxBatch, p.w.health.Quarantine.BatchLimit(p.g.Number()))
	if p.narrowed.limit > 0 && p.buffer.position.Offset < p.narrowed.end {
		limit = min(limit, p.narrowed.limit)
	}
	if p.timesBatches() {
		limit = min(limit, p.timed.Records())
	}
	if p.w.fence == nil || p.w.cfg.Handle != nil { // A handler splits its commits itself.
		return limit
	}
	perRecord := p.output.perRecord
	if !p.output.measured && p.buffer.records > 0 { // assume that the output is as large as the input
		perRecord = p.buffer.bytes / p.buffer.records
	}
	fitting := p.w.fence.MaxBytes() / max(1, perRecord)
	return max(1, min(fitting, limit))
}
