package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httputil"
	"net/url"
	"sync"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

const shards = 16

// forwardedHeader limits a request to one hop, so that stale routes cannot form a loop.
const forwardedHeader = "Shard-Forwarded"

var errLoading = errors.New("the shard is loading")

type service struct {
	member *shard.Member
	table  *cassandra.Fence
	shards [shards]shardState
}

type shardState struct {
	mu     sync.Mutex
	tenure *ownership.Tenure // under which writer was made
	writer *cassandra.Writer
}

// own runs when this replica gets a shard. It installs the token in the shard's partition, which fences out the previous
// owner.
func (s *service) own(ctx context.Context, n int, t *ownership.Tenure) error {
	writer, err := s.table.TakeOver(ctx, t, t.Resource())
	if err != nil {
		return err
	}
	state := &s.shards[n]
	state.mu.Lock()
	defer state.mu.Unlock()
	state.tenure, state.writer = t, writer
	return nil
}

func (s *service) handle(w http.ResponseWriter, r *http.Request) {
	name := r.PathValue("name")
	n := s.member.ShardOf(name)
	var value int64
	err := s.member.Do(r.Context(), n, func(ctx context.Context, t *ownership.Tenure) (err error) {
		value, err = s.shards[n].increment(ctx, t, name)
		return err
	})
	owner, elsewhere := errors.AsType[*shard.NotOwnerError](err)
	switch {
	case err == nil:
		fmt.Fprintf(w, "%d (shard %d on %s)\n", value, n, s.member.Owner().Name)
	case elsewhere && owner.Address != "" && r.Header.Get(forwardedHeader) == "":
		r.Header.Set(forwardedHeader, "1")
		httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: owner.Address}).ServeHTTP(w, r)
	case elsewhere || errors.Is(err, errLoading): // nothing was written, so the client can retry
		w.Header().Set("Retry-After", "1")
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	default:
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}

// increment reads and then writes. That is safe because the mutex excludes this process and the fence excludes the others.
func (s *shardState) increment(ctx context.Context, t *ownership.Tenure, name string) (value int64, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.tenure != t {
		return 0, errLoading
	}
	err = s.writer.Query(ctx, "SELECT value FROM tenure_examples.counters WHERE shard = ? AND name = ?", t.Resource(), name).Scan(&value)
	if err != nil && !errors.Is(err, gocql.ErrNotFound) {
		return 0, err
	}
	value++
	_, err = s.writer.Write(ctx, cassandra.CQL("UPDATE tenure_examples.counters SET value = ? WHERE shard = ? AND name = ?", value, t.Resource(), name))
	return value, err
}
