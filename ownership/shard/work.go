package shard

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/tenure-go/tenure/internal/retry"
	"github.com/tenure-go/tenure/internal/usercode"
	"github.com/tenure-go/tenure/ownership"
)

// Work runs one shard, numbered from 0, while this member owns it. It never runs twice at once for one shard in one member.
//
//   - ctx is cancelled when the shard moves or its ownership is in doubt, and Work must then return. During a planned move
//     or Close it can first commit, with [ownership.Tenure.CommitContext].
//   - If ownership was in doubt and is confirmed, Work starts again with the same token.
//   - If Work returns an error or panics, the member calls OnTrouble and restarts Work after a backoff of up to 30 s. The
//     member keeps the shard, and other shards are unaffected.
//   - If Work returns nil, the member keeps the shard for [Member.Do].
type Work func(ctx context.Context, shard int, t *ownership.Tenure) error

const maxBackoff = 30 * time.Second

// serve implements shardset.Serve.
func (m *Member) serve(ctx context.Context, shard int, t *ownership.Tenure) {
	_ = t.Run(withValues{ctx, m.values}, func(ctx context.Context, t *ownership.Tenure) error {
		s := &ownedShard{ctx: ctx, tenure: t}
		m.mu.Lock()
		m.owned[shard] = s
		m.mu.Unlock()
		defer func() {
			m.mu.Lock()
			delete(m.owned, shard)
			m.mu.Unlock()
			s.requests.Wait()
		}()

		// The first attempt uses this goroutine, so a healthy shard needs only one. The retries are deferred so that they
		// also follow runtime.Goexit.
		attempt := func() error { return m.work(ctx, shard, t) }
		err := usercode.ErrGoexit
		defer func() { m.retry(ctx, t, attempt, err) }()
		err = usercode.Recover(attempt)
		return nil
	})
}

// retry repeats attempt, whose last result was err, until it succeeds. It returns when ctx ends.
func (m *Member) retry(ctx context.Context, t *ownership.Tenure, attempt func() error, err error) {
	backoff := retry.Backoff{Min: 100 * time.Millisecond, Max: maxBackoff}
	for n := 1; err != nil && (ctx.Err() == nil || errors.Is(err, usercode.ErrPanicked)); n++ {
		e := ownership.TroubleEvent{Resource: t.Resource(), Owner: t.Owner(), Attempt: n, Err: err}
		ownership.Each(m.hooks, func(h ownership.HookTrouble) { h.OnTrouble(e) })
		if m.idle(ctx, t, backoff.Next()); ctx.Err() != nil {
			return
		}
		start := time.Now()
		if err = usercode.Call(attempt); time.Since(start) > maxBackoff {
			backoff.Reset()
			n = 0
		}
	}
	m.idle(ctx, t, math.MaxInt64)
}

// idle sleeps for d or until ctx ends. It reports progress, so that the watchdog does not take the pause for stuck work.
func (m *Member) idle(ctx context.Context, t *ownership.Tenure, d time.Duration) {
	step := d
	if m.timing.Stall > 0 {
		step = m.timing.Stall / 2
	}
	for t.Progress(); d > 0 && retry.Sleep(ctx, min(d, step)) == nil; d -= step {
		t.Progress()
	}
}

// withValues adds the values of another context.
type withValues struct {
	context.Context
	values context.Context
}

func (c withValues) Value(key any) any {
	if v := c.Context.Value(key); v != nil {
		return v
	}
	return c.values.Value(key)
}
