package worker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/records/blame"
	"github.com/tenure-go/tenure/kafka/internal/keyorder"
	"github.com/tenure-go/tenure/kafka/internal/state"
	"github.com/tenure-go/tenure/kafka/internal/timers"
	"github.com/tenure-go/tenure/ownership/fence"
)

// attempt calls Handle once. If the partition has state, later calls see this call's writes only if it succeeds. A call that
// misuses the state gets a final result.
func (h *handler) attempt(ctx context.Context, c *keyorder.Call) (result keyorder.Result) {
	r := c.Record
	if h.p.store == nil {
		return h.call(ctx, h.cfg.Handle, r)
	}
	withState := &stateContext{ctx, State{p: h.p, buffer: state.Buffer{Store: h.p.store, Restricted: h.cfg.Concurrency > 1, Key: r.Key}}}
	buffer := &withState.state.buffer
	if h.cfg.OnTimer == nil {
		result = h.call(withState, h.cfg.Handle, r)
	} else {
		result = h.callWithTimers(withState, c)
	}
	withState.state.ended.Store(true)
	if err := buffer.Misuse(); err != nil && !result.Final {
		return keyorder.Result{Err: blame.OnRecord(r, h.recordError(r, err)), Final: true}
	}
	if result.Err == nil {
		result.Writes = buffer.Publish()
		result.Bytes += state.Bytes(result.Writes)
	}
	return result
}

// commitOutput commits the output of results together with their writes.
func (h *handler) commitOutput(ctx context.Context, results []keyorder.Result, output []*kgo.Record) (fence.Verdict, error) {
	through := results[len(results)-1].Input
	if !h.cfg.Aligned {
		return h.link.commit(ctx, through, output, nil)
	}
	writes := make([]state.Write, 0, len(results))
	for _, r := range results {
		writes = append(writes, r.Writes...)
	}
	if !isTimer(through) {
		verdict, err := h.link.commit(ctx, through, output, writes)
		h.p.measureGrowth(len(results), err)
		return verdict, err
	}
	setsOverdueTimer := state.HasTimerBy(writes, timers.Now())
	verdict, err := h.link.commit(ctx, nil, output, writes)
	h.p.measureGrowth(0, err)
	if err == nil {
		h.p.loop.Fired(setsOverdueTimer)
	}
	return verdict, err
}
