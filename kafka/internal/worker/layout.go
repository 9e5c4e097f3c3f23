package worker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/records/partition"
	"github.com/tenure-go/tenure/kafka/internal/fetch"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/ownership"
)

// A Worker with state or joins needs each key in the same partition of all its topics, including the changelog. So those topics must
// have the same number of partitions, and all members must have the same topics.

// CommonPartitions returns the partition count of the topics. It fails if one is missing, or if their counts differ.
func CommonPartitions(topics map[string]fetch.Topic) (int, error) {
	names := slices.Sorted(maps.Keys(topics))
	largest := slices.MaxFunc(names, func(a, b string) int { return topics[a].Partitions - topics[b].Partitions })
	want := topics[largest].Partitions
	for _, name := range names {
		switch n := topics[name].Partitions; {
		case n == 0:
			return 0, ownership.Invalid("topic "+name, kclient.MissingTopic, "must exist", "create it again; for a changelog, restarting a Worker does that, and the state must then be copied back or rebuilt")
		case n != want:
			rule := fmt.Sprintf("must be %d, as in topic %s, so that a key has the same partition in both", want, largest)
			return 0, ownership.Invalid("topic "+name+": partitions", n, rule,
				`check the names in Topics and StateTopic, and enlarge a topic only as in "Add partitions" in docs/reference/state.md, because that moves its keys`)
		}
	}
	return want, nil
}

// layout describes the topics at the start of an attempt.
type layout struct {
	partitions int
	changelog  [16]byte // The topic's id.
}

// readLayout returns the layout of the topics, from metadata that is newer than since. Its error blocks the partition if a topic is
// missing or the partition counts differ.
func (w *Worker) readLayout(ctx context.Context, since time.Time) (layout, error) {
	topics, err := w.fetcher.TopicsSince(ctx, since)
	if err != nil {
		return layout{}, err
	}
	partitions, err := CommonPartitions(topics)
	if err != nil {
		return layout{}, partition.Blocked("a topic is missing, or has another number of partitions", err)
	}
	return layout{partitions: partitions, changelog: topics[w.cfg.StateTopic].ID}, nil
}

var errLayoutChanged = errors.New("partitions were added, or the changelog was recreated")

// checkLayout returns an error if the layout has changed since the attempt began. It uses metadata that is newer than since.
func (p *Partition) checkLayout(ctx context.Context, since time.Time) error {
	ctx, stop := ctxutil.CancelWith(ctx, p.Tenure().CommitContext())
	defer stop()
	is, err := p.w.readLayout(ctx, since)
	if err == nil && is != p.layout {
		return errLayoutChanged
	}
	return err
}

// checkIdle looks for changes of the topics while Next has no record to return. It must be called again when due fires.
func (p *Partition) checkIdle(ctx context.Context) (due <-chan time.Time, _ error) {
	if !p.w.cfg.Aligned {
		return nil, nil
	}
	if wait := fetch.RefreshInterval - time.Since(p.idleSince); wait > 0 {
		return time.After(wait), nil
	}
	err := p.withProgress(func() error {
		if p.join != nil {
			p.join.Recheck(ctx)
		}
		for _, in := range p.inputs {
			in.stream.RecheckWatermark(ctx)
		}
		return p.checkLayout(ctx, p.idleSince)
	})
	p.idleSince = time.Now()
	return time.After(0), err // The join may have stopped waiting.
}
