package kclient

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/drivers/kafkaname"
)

// Matches are the topics that match a pattern, by name.
type Matches map[string]Match

// Match describes one topic.
type Match struct {
	ID         [16]byte
	Partitions int32
}

// ListMatches asks a broker for all topics. The broker leaves out those that the client may not describe.
func ListMatches(ctx context.Context, broker kmsg.Requestor, pattern *kafkaname.Pattern) (Matches, error) {
	resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, broker)
	if err != nil {
		return nil, fmt.Errorf("listing the topics for TopicPattern: %w", WithRemedy(err))
	}
	matches := Matches{}
	for _, t := range resp.Topics {
		if t.Topic != nil && !t.IsInternal && len(t.Partitions) > 0 && pattern.Matches(*t.Topic) {
			matches[*t.Topic] = Match{ID: t.TopicID, Partitions: int32(len(t.Partitions))}
		}
	}
	return matches, nil
}

// Names returns the sorted names.
func (m Matches) Names() []string { return slices.Sorted(maps.Keys(m)) }

// Counts returns the number of partitions of each topic.
func (m Matches) Counts() map[string]int32 {
	counts := make(map[string]int32, len(m))
	for name, topic := range m {
		counts[name] = topic.Partitions
	}
	return counts
}
