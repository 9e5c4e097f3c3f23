package sqlsink

import (
	"context"
	"fmt"

	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/records/partition"
	"github.com/tenure-go/tenure/internal/sinks/sinkpos"
	"github.com/tenure-go/tenure/internal/sinks/sinkrun"
	"github.com/tenure-go/tenure/kafka"
)

// database is the [sinkrun.Database] for SQL. The comment of that package lists the steps of a partition's start. A record then goes
// to Write in store.go.
type database struct {
	cfg    Config
	sink   *sinkrun.Sink
	apply  Apply
	serial *serializer
}

func (d *database) TakeOver(ctx context.Context, p *kafka.Partition) (sinkrun.Store, error) {
	w, err := d.cfg.Fence.TakeOver(ctx, p.Tenure(), d.fenceName(p.Topic(), p.ID()))
	sizer := d.sink.NewSizer(p.Tenure())
	sizer.Target = partition.BatchTime
	return &store{database: d, tenure: p.Tenure(), writer: w, sizer: sizer}, err
}

func (d *database) Read(ctx context.Context, topic string, partition int32) (*sinkpos.Position, error) {
	checkpoint, err := access.Of(d.cfg.Fence).Checkpoint(ctx, d.fenceName(topic, partition))
	if err != nil {
		return nil, err
	}
	return parsePosition(checkpoint)
}

func (d *database) List(ctx context.Context, isWanted func(name string) bool) (map[string]sinkpos.Position, error) {
	checkpoints, err := access.Of(d.cfg.Fence).Checkpoints(ctx, isWanted)
	positions := map[string]sinkpos.Position{}
	for name, checkpoint := range checkpoints {
		if stored, invalid := sinkpos.ParseJSON(checkpoint); invalid == nil { // A fence need not belong to a sink.
			positions[name] = stored
		}
	}
	return positions, err
}

// Accept returns the change as an error, unless Config.Accept accepts it.
func (d *database) Accept(found sinkpos.Change) error {
	change := Change{Kind: changeKinds[found.Kind], Topic: found.Is.Topic, Partition: found.Is.Partition, Stored: found.Stored, Next: found.Next}
	if d.cfg.Accept == nil || !d.cfg.Accept(change) {
		return &change
	}
	return nil
}

func (d *database) Describe(err error) string { return describe(err) }

func (d *database) fenceName(topic string, partition int32) string {
	return fmt.Sprintf("%s/%s/%d", d.cfg.Kafka.Group, topic, partition)
}

// parsePosition returns nil if there is no checkpoint.
func parsePosition(checkpoint string) (*sinkpos.Position, error) {
	if checkpoint == "" {
		return nil, nil
	}
	stored, err := sinkpos.ParseJSON(checkpoint)
	if err != nil {
		return nil, err
	}
	return &stored, nil
}
