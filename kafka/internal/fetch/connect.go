package fetch

import (
	"context"
	"sync"

	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
)

// Connect opens the connections on which partitions look up their start, so that the first assignment need not wait for them. It
// ignores failures.
func (f *Fetcher) Connect(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, f.client.Timeout)
	defer cancel()
	partitions, _ := f.client.Partitions(ctx, f.topics[0], txnclient.MetadataMaxAge)
	seen := map[int32]bool{}
	var all sync.WaitGroup
	for _, p := range partitions {
		if !seen[p.Leader] {
			seen[p.Leader] = true
			all.Go(func() { _, _ = f.cl.Broker(int(p.Leader)).Request(ctx, kclient.APIVersionsRequest()) })
		}
	}
	all.Wait()
}
