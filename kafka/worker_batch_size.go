package kafka

import (
	"math"

	"github.com/twmb/franz-go/pkg/kgo"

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
