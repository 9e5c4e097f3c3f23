package fetch

import (
	"context"

	"github.com/tenure-go/tenure/internal/drivers/kafkaname"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
)

// Topics returns the input topics. The caller must not change the result.
func (f *Fetcher) Topics() []string { return *f.topics.Load() }

// SetTopics replaces Config.Topics. Call it before a Stream of a new topic starts.
func (f *Fetcher) SetTopics(topics []string) { f.topics.Store(&topics) }

// ListMatches asks the group's coordinator, so that all members see nearly the same topics.
func (f *Fetcher) ListMatches(ctx context.Context, pattern *kafkaname.Pattern) (kclient.Matches, error) {
	return kclient.ListMatches(ctx, f.topicAuthority(), pattern)
}

// purgeFormerTopics makes the client forget each topic that is no longer an input, once its Streams have stopped. The client would
// otherwise ask for the metadata of a deleted topic forever. Only the poll loop calls it.
func (f *Fetcher) purgeFormerTopics(inputs map[string]Topic) {
	inUse := map[string]bool{}
	for name := range inputs {
		inUse[name] = true
	}
	for key := range f.active {
		inUse[key.Topic] = true
	}
	for name := range f.inUse {
		if !inUse[name] {
			f.cl.PurgeTopicsFromClient(name)
			f.partitionCounts.Delete(name)
		}
	}
	f.inUse = inUse
}
