package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

func (a *app) router(ctx context.Context, b backend, set string) (*shard.Router, error) {
	sets, err := b.shards(ctx, set)
	if err != nil {
		return nil, err
	}
	router, err := shard.NewRouter(ctx, sets, set)
	if err == nil {
		a.closeAtExit(router)
	}
	return router, err
}

// shardError says that a name refers to an owned shard. Shards are stored apart from other resources.
type shardError struct {
	set    string
	holder ownership.Holder
}

func (e *shardError) Error() string {
	return fmt.Sprintf("%q is a shard that %s owns; see 'tenure status shards %s --routes'", e.holder.Resource, e.holder.Owner, e.set)
}

// checkNotShard returns a *shardError if resource is SET/NUMBER of an owned shard.
func (a *app) checkNotShard(ctx context.Context, b backend, resource string) error {
	set, number, _ := strings.Cut(resource, "/")
	n, err := strconv.Atoi(number)
	if err != nil || b == nil {
		return nil
	}
	router, err := a.router(ctx, b, set)
	if err != nil {
		if !errors.Is(err, ownership.ErrInvalid) && !isDenied(err) { // The set may exist.
			a.notice("shard sets were not checked: %v", err)
		}
		return nil
	}
	if route, ok := router.Lookup(n); ok {
		revoked, err := b.revokedShards(ctx, set)
		if err != nil {
			return err
		}
		return &shardError{set, ownership.Holder{Resource: resource, Owner: route.Owner, Token: route.Token, Revoked: revoked[route.Token]}}
	}
	return nil
}
