package txn

import (
	"context"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/usercode"
	"github.com/tenure-go/tenure/internal/records/blame"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership/fence"
)

// produceHooks reports the records of fenced writes to the user's kgo hooks, in the caller's goroutine.
type produceHooks struct {
	client   *txnclient.Client
	plugins  *kclient.Plugins
	buffered []kgo.HookProduceRecordBuffered
	exist    bool

	isDeadLetterTopic func(string) bool
}

func newProduceHooks(client *txnclient.Client, isDeadLetterTopic func(string) bool) produceHooks {
	p := produceHooks{client: client, plugins: kclient.PluginsOf(client.Kgo), isDeadLetterTopic: isDeadLetterTopic}
	p.buffered = kclient.Hooks[kgo.HookProduceRecordBuffered](p.plugins)
	partitioned := kclient.Hooks[kgo.HookProduceRecordPartitioned](p.plugins)
	unbuffered := kclient.Hooks[kgo.HookProduceRecordUnbuffered](p.plugins)
	p.exist = len(p.buffered)+len(partitioned)+len(unbuffered) > 0
	return p
}

// around calls the hooks before and after a write. The hooks may change the records, as tracers do by adding a header.
func (p produceHooks) around(ctx context.Context, records []*kgo.Record, write func() (fence.Verdict, error)) (fence.Verdict, error) {
	if !p.exist {
		return write()
	}
	verdict := fence.NotApplied
	snapshots, err := p.before(ctx, records)
	if err == nil {
		verdict, err = write()
	}
	for i := range snapshots {
		r := records[i]
		if verdict == fence.Unknown { // The transaction may still set the record's position.
			r = &snapshots[i]
		}
		p.after(ctx, r, err)
	}
	return verdict, err
}

// before calls the OnProduceRecordBuffered hooks, and returns a copy of each record that they have seen.
func (p produceHooks) before(ctx context.Context, records []*kgo.Record) ([]kgo.Record, error) {
	snapshots := make([]kgo.Record, 0, len(records))
	err := usercode.Recover(func() error {
		for _, r := range records {
			if r == nil { // The write refuses it.
				break
			}
			if r.Context == nil {
				r.Context = ctx
			}
			for _, h := range p.buffered {
				if !p.isDeadLetterTopic(r.Topic) {
					h.OnProduceRecordBuffered(r)
				} else if err := bufferDeadLetter(h, r); err != nil {
					return err
				}
			}
			snapshots = append(snapshots, *r)
		}
		return nil
	})
	if err != nil {
		err = fmt.Errorf("a kgo hook: %w", err)
	}
	return snapshots, err
}

// bufferDeadLetter calls a hook for a dead letter. It ignores a panic unless that looks like an outage, because a panic that the bad
// record causes would recur forever.
func bufferDeadLetter(h kgo.HookProduceRecordBuffered, r *kgo.Record) error {
	err := usercode.Recover(func() error {
		h.OnProduceRecordBuffered(r)
		return nil
	})
	if blame.Classify(err, nil) != blame.Outage {
		return nil
	}
	return err
}

func (p produceHooks) after(ctx context.Context, r *kgo.Record, err error) {
	if err == nil {
		kclient.Notify(p.plugins, func(h kgo.HookProduceRecordPartitioned) {
			const cached = math.MaxInt64
			leader, _ := p.client.Leader(ctx, txnclient.TopicPartition{Topic: r.Topic, Partition: r.Partition}, cached)
			h.OnProduceRecordPartitioned(r, leader)
		})
	}
	kclient.Notify(p.plugins, func(h kgo.HookProduceRecordUnbuffered) { h.OnProduceRecordUnbuffered(r, err) })
}
