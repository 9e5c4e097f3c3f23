package worker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/kafka/internal/fetch"
	"github.com/tenure-go/tenure/kafka/internal/state"
	"github.com/tenure-go/tenure/kafka/internal/timers"
	"github.com/tenure-go/tenure/ownership/fence"
)

// skipTimer removes the timer that an operator has asked to skip, and commits the decision without moving the input's offset. It refuses
// the request if the timer has fired or was replaced.
func (in *input) skipTimer(ctx context.Context, timer sinkctl.Timer, at kgo.EpochOffset, decision fetch.Note) error {
	if timer == sinkctl.MissedPeriods && in.p.store != nil { // The next Load applies the decision.
		return in.autoCommit(ctx, in.commitWithNote(at, decision))
	}
	key := in.p.keyOf(timer)
	if key == nil {
		decision.Outcome = sinkctl.Moved
		return in.autoCommit(ctx, in.commitWithNote(at, decision))
	}
	return in.p.commitRemovals(ctx, []state.Write{in.p.store.WithoutTimer(key)}, alignedCommit{decided: in, decision: decision})
}

// skipMissedPeriods applies an operator's skip of sinkctl.MissedPeriods, if that is the decision stored with the input's offset. The skip
// lasts until the tenure ends or an operator seeks, because a replay must not lose periods that the operator has not seen.
func (in *input) skipMissedPeriods(decision fetch.Note) {
	request := sinkctl.Find(in.p.loop.Log, in.name(), decision.Request)
	switch {
	case request == nil || decision.Outcome != sinkctl.Applied || in.p.store == nil:
	case request.Timer == sinkctl.MissedPeriods:
		in.p.store.SkipPeriodsUntil = timers.Now()
	case request.Action == sinkctl.Seek:
		in.p.store.SkipPeriodsUntil = timers.None
	}
}

// keyOf returns the key that has the given timer, or nil if there is no such timer.
func (p *Partition) keyOf(timer sinkctl.Timer) []byte {
	if p.store == nil {
		return nil
	}
	wanted := timers.At(timer.Time())
	for key, at := range p.store.Timers(wanted) {
		if at == wanted && sinkctl.TimerOf(new(p.timerRecord(key, at))) == timer {
			return key
		}
	}
	return nil
}

// removeAllTimers removes the timers in as many commits as needed, and stores the decision only with the last commit. Until then the
// request stays pending, so another owner would continue the removal.
func (in *input) removeAllTimers(ctx context.Context, decision fetch.Note) error {
	p := in.p
	for p.store.Content().Timers > 0 {
		var writes []state.Write
		room := p.w.commitBytes()
		for key := range p.store.Timers(timers.Last) {
			writes = append(writes, p.store.WithoutTimer(key))
			room -= state.Bytes(writes[len(writes)-1:])
			if room <= 0 {
				break
			}
		}
		var commit alignedCommit
		if len(writes) == p.store.Content().Timers {
			commit = alignedCommit{decided: in, decision: decision}
		}
		if err := p.commitRemovals(ctx, writes, commit); err != nil {
			return err
		}
	}
	return nil
}

// commitRemovals completes c with writes and the committed offsets, and commits it.
func (p *Partition) commitRemovals(ctx context.Context, writes []state.Write, c alignedCommit) error {
	_, err := p.store.Commit(writes, func(changes []*kgo.Record, result state.Content) (fence.Verdict, error) {
		c.positions = p.committedPositions()
		c.summary = p.summarize(result)
		c.changes = changes
		return p.commitInputs(ctx, c)
	})
	return err
}
