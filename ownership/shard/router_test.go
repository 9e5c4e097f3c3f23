package shard

import (
	"context"
	"errors"
	"testing"

	"github.com/tenure-go/tenure/internal/sharding/shardset"
)

// countingView gives all shards one route, and counts the shards that are read.
type countingView struct {
	shardset.View
	route shardset.Route
	reads int
}

func (*countingView) Size() int { return 1000 }

func (*countingView) NextChange() <-chan struct{} { return nil }

func (v *countingView) Route(int) shardset.Route {
	v.reads++
	return v.route
}

func (v *countingView) Members() []shardset.MemberInfo { return v.Reports(0, v.Size()) }

func (v *countingView) Reports(first, end int) []shardset.MemberInfo {
	v.reads += end - first
	return nil
}

// The error keeps the status that the shard had when the wait ended. Building it must not read all shards, because package shardhttp
// retries with short timeouts while a shard moves, and each timeout builds this error.
func TestEndedWaitKeepsTheStatusOfItsShard(t *testing.T) {
	view := new(countingView)
	router := newRouter("carts", view)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	_, err := router.Await(ctx, 3, 0)
	if !errors.Is(err, ErrUnavailable) || !errors.Is(err, context.Canceled) {
		t.Fatalf("Await returned %v", err)
	}
	if view.reads > 10 {
		t.Errorf("the wait has read %d shards", view.reads)
	}
	view.route.Token = 1
	const want = "the shard is unavailable: shard 3 of carts is unowned: context canceled"
	if text := err.Error(); text != want {
		t.Errorf("the text is %q, want %q", text, want)
	}
}
