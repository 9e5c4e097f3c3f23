package kafka

import (
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/partition"
	"github.com/tenure-go/tenure/kafka/internal/fetch"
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

// narrowing sizes the batches of Next and Poll.
type narrowing struct{ partition.Sizer }

// batchTimer has the start of the last batch.
type batchTimer struct{ began time.Time }

// narrow limits the batches within the next n records, which have failed. Unless the failure is certain, it must recur: one
// failure is often a restart.
func (p *Partition) narrow(n int, certain bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if certain || p.narrowed.IsSearching() {
		p.narrowed.Failed(n, nil)
	}
}

// timeBatch is called when Work asks for its next batch.
func (p *Partition) timeBatch() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.w.isSink && p.w.cfg.Handle == nil { // The others commit within a batch.
		p.narrowed.Target = p.w.own.cfg.Timing.Stall / 4 // Otherwise a backlog would end every tenure before its first commit.
	}
	if records := len(p.stream.State().LastBatch); records > 0 {
		p.narrowed.Succeeded(records, time.Since(p.timed.began))
	}
}

// maxBatch returns the limit on the records of the next batch. The caller holds mu.
func (p *Partition) maxBatch(read fetch.State) int {
	return p.narrowed.Next(p.w.cfg.MaxBatch, p.w.health.Quarantine.BatchLimit(p.g.Number()), p.quotaLimit(read))
}

// quotaLimit returns the records whose output fits a producer quota. The caller holds mu.
func (p *Partition) quotaLimit(read fetch.State) int {
	if p.w.fence == nil || p.w.cfg.Handle != nil { // A handler splits its commits itself.
		return math.MaxInt
	}
	perRecord := p.output.perRecord
	if !p.output.measured && read.Records > 0 { // assume that the output is as large as the input
		perRecord = read.Bytes / read.Records
	}
	return p.w.fence.MaxBytes() / max(1, perRecord)
}
