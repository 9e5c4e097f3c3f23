package shardhttp

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/ownership/shard"
)

// serialMember is a member that can serve [Config].Serial.
type serialMember[S any] interface {
	Member[S]
	DoKey(ctx context.Context, key string, f func(ctx context.Context, state S) error) error
}

// probeInterval and receiverWait together stay below answerGrace.
const probeInterval = 250 * time.Millisecond

// serial runs requests in their key's turn. The body is read before the turn and the response is sent after it, so a slow
// client delays no other.
type serial[S any] struct {
	member serialMember[S]
	serve  serveFunc[S]
}

func (s serial[S]) serveOrLocate(x *exchange) (shard.Route, error) {
	response := &bufferedResponse{header: x.w.Header().Clone()}
	err := s.runInTurn(x, response)
	if !x.ran {
		return routeOf(err)
	}
	if err != nil && !response.isError() {
		x.finish(0, err)
		return shard.Route{}, nil
	}
	response.sendTo(x.w)
	x.finish(response.status, err)
	return shard.Route{}, nil
}

func (s serial[S]) runInTurn(x *exchange, response *bufferedResponse) error {
	deadline := x.deadline
	if x.senderDeadline.After(deadline) { // A refusal would cost the request its place in the key's queue.
		deadline = x.senderDeadline
	}
	var probes sync.WaitGroup
	defer probes.Wait()
	waiting, stop := context.WithDeadlineCause(x.r.Context(), deadline, errMaxWait)
	defer stop()
	if !x.senderDeadline.IsZero() {
		probes.Go(func() {
			defer stop()
			s.probe(waiting, x.shard)
		})
	}
	return s.member.DoKey(waiting, x.key, func(ctx context.Context, state S) error {
		stop()
		return s.serve.run(ctx, x, response, state)
	})
}

// errProbed keeps a probe from counting as a request that has succeeded.
var errProbed = errors.New("the member serves the shard")

// probe returns when ctx ends, or when this member has not served the shard for receiverWait. The sender must then get its
// refusal, before it takes this process for a frozen one.
func (s serial[S]) probe(ctx context.Context, n int) {
	for retry.Sleep(ctx, probeInterval) == nil {
		limited, cancel := context.WithTimeout(ctx, receiverWait)
		err := s.member.Do(limited, n, func(context.Context, S) error { return errProbed })
		cancel()
		if !errors.Is(err, errProbed) {
			return
		}
	}
}
