package sqlsink

import (
	"context"
	"fmt"

	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/sinks/sinkpos"
)

func (c Config) fenceName(topic string, partition int32) string {
	return fmt.Sprintf("%s/%s/%d", c.Kafka.Group, topic, partition)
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

// readPosition is sinkrun.Sink.Read.
func (c Config) readPosition(ctx context.Context, topic string, partition int32) (*sinkpos.Position, error) {
	checkpoint, err := access.Of(c.Fence).Checkpoint(ctx, c.fenceName(topic, partition))
	if err != nil {
		return nil, err
	}
	return parsePosition(checkpoint)
}

// listPositions is sinkrun.Sink.List.
func (c Config) listPositions(ctx context.Context, isWanted func(name string) bool) (map[string]sinkpos.Position, error) {
	checkpoints, err := access.Of(c.Fence).Checkpoints(ctx, isWanted)
	positions := map[string]sinkpos.Position{}
	for name, checkpoint := range checkpoints {
		if stored, invalid := sinkpos.ParseJSON(checkpoint); invalid == nil { // A fence need not belong to a sink.
			positions[name] = stored
		}
	}
	return positions, err
}
