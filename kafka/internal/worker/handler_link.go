package worker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/records/blame"
	"github.com/tenure-go/tenure/kafka/internal/state"
	"github.com/tenure-go/tenure/ownership/fence"
)

// link is the part of a handler's work that needs brokers. An Offline replaces it. No method is called for each record.
type link interface {
	// next waits for a batch of records or timers.
	next(context.Context) ([]*kgo.Record, error)
	// commit commits output, writes and the records up to through, which is nil for timers.
	commit(ctx context.Context, through *kgo.Record, output []*kgo.Record, writes []state.Write) (fence.Verdict, error)
	// storeCount commits a count of rejections at the committed offset.
	storeCount(context.Context, blame.Count) error
	// commitBytes returns how many bytes of output and state one commit should have at most.
	commitBytes() int
	// changesOutput reports whether a commit lets the user's hooks change the records.
	changesOutput() bool
}

// brokerLink is the link of a Worker that runs on Kafka.
type brokerLink struct{ p *Partition }

func (l brokerLink) next(ctx context.Context) ([]*kgo.Record, error) { return l.p.Next(ctx) }

func (l brokerLink) commit(ctx context.Context, through *kgo.Record, output []*kgo.Record, writes []state.Write) (fence.Verdict, error) {
	if !l.p.w.cfg.Aligned {
		return l.p.CommitWith(ctx, through, output...)
	}
	return l.p.commitAligned(ctx, through, output, writes)
}

func (l brokerLink) storeCount(ctx context.Context, count blame.Count) error {
	p := l.p
	p.mu.Lock()
	p.rejections = count
	at, err := p.offsetLocked(p.stream.State(), p.committed.Position())
	p.mu.Unlock()
	if err != nil {
		return err
	}
	return p.autoCommit(ctx, at)
}

func (l brokerLink) commitBytes() int { return l.p.w.commitBytes() }

func (l brokerLink) changesOutput() bool { return l.p.w.fence.HasRecordHooks() }
