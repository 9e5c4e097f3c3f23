package shard

import (
	"context"
	"errors"
	"testing"

	"github.com/tenure-go/tenure/internal/sharding/shardset"
)

// unownedView is a set without members. It counts the calls of Members, which on Kafka reads every shard's route.
type unownedView struct {
	shardset.View
	listings int
}

func (*unownedView) Size() int { return 8 }

func (*unownedView) Route(int) shardset.Route { return shardset.Route{} }

func (*unownedView) NextChange() <-chan struct{} { return nil }

func (v *unownedView) Members() []shardset.MemberInfo {
	v.listings++
	return nil
}

func TestEndedWaitListsMembersOnlyForItsText(t *testing.T) {
	view := new(unownedView)
	router := newRouter("carts", view)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	_, err := router.Await(ctx, 3, 0)
	if !errors.Is(err, ErrUnavailable) || !errors.Is(err, context.Canceled) {
		t.Fatalf("Await returned %v", err)
	}
	if view.listings != 0 {
		t.Errorf("the members were listed %d times before the text was needed", view.listings)
	}
	const want = "the shard is unavailable: shard 3 of carts is unowned: context canceled"
	if text := err.Error(); text != want {
		t.Errorf("the text is %q, want %q", text, want)
	}
}
