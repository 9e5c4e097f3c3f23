package main

import (
	"context"
	"errors"
	"sync"

	"github.com/tenure-go/tenure/ownership"
)

// backend is what differs between Cassandra and Kafka. A group is a Kafka consumer group, and "" on Cassandra.
type backend interface {
	// groups returns the groups that list and members cover.
	groups(ctx context.Context) ([]string, error)
	// groupOf returns the group of a resource, or errNeverHeld.
	groupOf(ctx context.Context, resource string) (string, error)
	observer(ctx context.Context, group string) (ownership.Observer, error)
	// shardSets returns the shard sets, including those without members.
	shardSets(ctx context.Context) ([]setLocation, error)
	// locateSet returns where the named shard set is stored, if it exists.
	locateSet(ctx context.Context, name string) (setLocation, error)
	// revokedShards returns the tokens of the revoked tenures in a set's group whose work may still run.
	revokedShards(ctx context.Context, group string) (map[ownership.Token]bool, error)
	// lock prepares to acquire a resource for run.
	lock(ctx context.Context, r lockRequest) (ownership.Ownership, error)
	revoke(ctx context.Context, group string, h ownership.Holder, force bool) error
}

// lockRequest describes the lock of a run.
type lockRequest struct {
	resource, owner string
	sessionFile     string
	hooks           ownership.Hooks
	queue           bool // On Kafka, lock in --group instead of the resource's own group.
}

var errNeverHeld = errors.New("no active group has held the resource; pass --group to read an empty group")

func (a *app) connect(ctx context.Context) (backend, error) {
	switch {
	case a.backend == a.kafka.name:
		return a.connectKafka(ctx)
	case a.backend == a.cassandra.name:
		c, err := a.connectCassandra(ctx)
		if err != nil {
			return nil, err
		}
		return c, c.adoptStored(ctx)
	case a.kafka.given():
		return nil, usageError("both Cassandra and Kafka have addresses: choose one with --backend")
	}
	return nil, errNoBackend
}

// target is an observer of the group that has one resource.
type target struct {
	ownership.Observer
	backend backend
	group   string
}

// locate connects and finds a resource. The backend is set even with errNeverHeld.
func (a *app) locate(ctx context.Context, resource string) (t target, err error) {
	if err := ownership.CheckResource(resource); err != nil {
		return t, exitError{exitUsage, err}
	}
	if t.backend, err = a.connect(ctx); err != nil {
		return target{}, err
	}
	return a.locateIn(ctx, t.backend, resource)
}

func (a *app) locateIn(ctx context.Context, b backend, resource string) (t target, err error) {
	t.backend = b
	if t.group, err = b.groupOf(ctx, resource); err != nil {
		return t, err
	}
	if t.Observer, err = b.observer(ctx, t.group); err == nil {
		a.closeAtExit(t)
	}
	return t, err
}

// maxConcurrentGroups limits memory, because reading a Kafka group loads the state of its whole claims log.
const maxConcurrentGroups = 8

// forEachGroup calls read for several groups at once, and waits for all calls.
func forEachGroup[G any](groups []G, read func(i int, group G)) {
	running := make(chan struct{}, maxConcurrentGroups)
	var all sync.WaitGroup
	for i, group := range groups {
		running <- struct{}{}
		all.Go(func() {
			defer func() { <-running }()
			read(i, group)
		})
	}
	all.Wait()
}
