package cqlclient

import (
	"context"
	"hash/maphash"
	"sync"
)

// gocql prepares a text when a session first sends it to a node, and the texts of a batch one after the other. Each costs a round trip.
// It joins a PREPARE that is in flight, so preparing the texts concurrently beforehand saves all but one of those.

// PrepareAhead starts to prepare up to MaxTexts texts on the coordinator of a route, unless it has them. It does not wait,
// and ignores errors: the request that needs a text meets them again. Call stop after the next request. gocql then still
// finishes what it has sent.
func (c *Client) PrepareAhead(ctx context.Context, r Route, texts ...string) (stop func()) {
	node := c.coordinatorOf(ctx, r)
	if node.host == "" {
		return func() {}
	}
	texts = node.policy.prepared.addNew(node.host, texts[:min(len(texts), MaxTexts)])
	if len(texts) == 0 {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	for _, text := range texts {
		running.Go(func() { _, _ = c.Prepare(ctx, Route{Host: node.host, unreported: true}, text) })
	}
	return func() {
		cancel()
		running.Wait()
	}
}

// prepareBatch is PrepareAhead for the statements of a batch.
func (c *Client) prepareBatch(ctx context.Context, r Route, stmts []Statement) (stop func()) {
	var texts []string
	seen := map[string]bool{}
	for _, s := range stmts {
		if !seen[s.CQL] {
			seen[s.CQL] = true
			texts = append(texts, s.CQL)
		}
	}
	if len(texts) < 2 {
		return func() {}
	}
	return c.PrepareAhead(ctx, r, texts...)
}

// preparedTexts has the hashes of the texts that a session has probably prepared, each with its node. A wrong guess only costs time.
type preparedTexts struct {
	mu     sync.Mutex
	hashes map[uint64]bool
}

// maxPreparedTexts is the default size of gocql's cache.
const maxPreparedTexts = 1000

var textSeed = maphash.MakeSeed()

// addNew records the texts, and returns those that were missing.
func (p *preparedTexts) addNew(host string, texts []string) (added []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.hashes == nil || len(p.hashes) > maxPreparedTexts {
		p.hashes = map[uint64]bool{}
	}
	for _, text := range texts {
		hash := maphash.Comparable(textSeed, [2]string{host, text})
		if !p.hashes[hash] {
			p.hashes[hash] = true
			added = append(added, text)
		}
	}
	return added
}
