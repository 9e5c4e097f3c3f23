package leased

import (
	"context"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/internal/sharding/shardset"
	"github.com/tenure-go/tenure/internal/sharding/supervise"
	"github.com/tenure-go/tenure/ownership"
)

// worker runs one shard, from its claim until its release.
type worker struct {
	tenure *ownership.Tenure
	cancel context.CancelCauseFunc
	done   chan struct{} // closed when the work has returned
	// batch is set, under member.mu, when the shard starts to move. It is closed when the batched release has ended.
	batch chan struct{}
}

func (w *worker) isMoving() bool { return w.batch != nil }

// start runs the work of a claimed shard.
func (m *member) start(t *ownership.Tenure) {
	shard := m.set.shard(t.Resource())
	ctx, cancel := context.WithCancelCause(context.Background())
	w := &worker{tenure: t, cancel: cancel, done: make(chan struct{})}
	m.health.Claimed(shard)
	m.update(func() { m.running[shard] = w })
	m.workers.Go(func() {
		defer m.finish(shard, w)
		m.serve(ctx, shard, t)
	})
}

func (m *member) finish(shard int, w *worker) {
	w.cancel(nil)
	close(w.done)
	m.mu.Lock()
	batch := w.batch
	m.mu.Unlock()
	if batch != nil {
		<-batch
	}
	_ = w.tenure.Release(context.Background()) // package lease retries until the session ends
	m.update(func() {
		m.health.Released(shard)
		delete(m.running, shard)
		m.tokens[shard] = 0
	})
}

// OnTransition keeps the record's list of shards up to date.
func (m *member) OnTransition(e ownership.Transition) {
	shard := m.set.shard(e.Tenure.Resource())
	m.update(func() {
		if e.From == ownership.Suspect {
			m.suspects--
		}
		if e.To == ownership.Suspect {
			m.suspects++
		}
		switch {
		case e.To == ownership.Held:
			m.tokens[shard] = e.Tenure.Token()
		case e.To == ownership.Released && m.running[shard] != nil:
			// The shard stays listed until its release is stored. An earlier claim would only contend with the release.
		case m.tokens[shard] == e.Tenure.Token():
			m.tokens[shard] = 0
		}
	})
}

// releaseLinger is how long a batched release waits for the slowest work. Slower shards are released separately.
const releaseLinger = 10 * time.Millisecond

// handOver stops the work of some shards and releases them. The tenures stay Held until their work returns, so the work
// can commit. The caller holds mu.
func (m *member) handOver(workers []*worker) {
	if len(workers) == 0 {
		return
	}
	batch := make(chan struct{})
	for _, w := range workers {
		w.batch = batch
		w.cancel(shardset.ErrMoved)
	}
	m.workers.Go(func() {
		drain, cancel := context.WithTimeout(context.Background(), m.cfg.Timing.Drain)
		defer cancel()
		linger, cancel := context.WithTimeout(drain, releaseLinger)
		defer cancel()
		var stopped []*ownership.Tenure
		for _, w := range workers {
			if w.await(linger) {
				stopped = append(stopped, w.tenure)
			}
		}
		_ = m.own.ReleaseMany(drain, stopped) // finish waits for the outcome
		close(batch)

		for _, w := range workers {
			if !w.await(drain) {
				m.abandon(drain, w)
			}
		}
	})
}

// abandon ends the tenure of work that ignores its context. Package lease frees the grant after the safe deadline.
func (m *member) abandon(expired context.Context, w *worker) {
	if err := w.tenure.Release(expired); err != nil {
		hookutil.Report(m.cfg.Hooks, supervise.Failure{Err: err, Try: 1}.Trouble(w.tenure))
	}
	m.update(func() {
		if shard := m.set.shard(w.tenure.Resource()); m.running[shard] == w {
			m.tokens[shard] = 0
		}
	})
}

// await reports whether the work has returned by the time ctx ends.
func (w *worker) await(ctx context.Context) bool {
	select {
	case <-w.done:
	case <-ctx.Done():
	}
	select {
	case <-w.done:
		return true
	default:
		return false
	}
}
