package worker

import (
	"errors"
	"math"

	"github.com/tenure-go/tenure/internal/records/partition"
	"github.com/tenure-go/tenure/kafka/internal/state"
	"github.com/tenure-go/tenure/kafka/internal/timers"
)

// Timers fire between batches, so a large batch could fill the state with values that have already expired. A Worker with OnTimer
// therefore measures how much a record enlarges the state, and limits the records that it delivers before it next checks for due timers
// (a round of timers.Clock).

// stateGrowth is the last measurement of how much records enlarge the state. Only the goroutine of the running attempt uses it, and it is
// kept from one attempt to the next.
type stateGrowth struct {
	measured  bool
	perRecord int64 // The bytes by which each record of the last commit has enlarged the state, or would have.
	records   int   // The number of records in that commit. It is 0 after a commit of timers.
	retried   bool  // The attempt was already restarted to fire due timers, and no commit has succeeded since.
}

// measureGrowth must be called after each commit of a handler's results, even a refused one.
func (p *Partition) measureGrowth(records int, err error) {
	if p.timers.clock == nil {
		return
	}
	g := &p.timers.growth
	g.records = records
	g.retried = g.retried && err != nil
	if records > 0 {
		g.measured = true
		g.perRecord = (p.store.Growth() + int64(records) - 1) / int64(records)
	}
}

// room returns how many records fit into half of this partition's share of the memory that is free for state. The other half is a reserve
// for values that are larger than measured.
func (p *Partition) room() int {
	const unlimited = math.MaxInt32 / 2
	perRecord := p.timers.growth.perRecord
	if perRecord <= 0 {
		return unlimited
	}
	part := p.w.stateBudget.Free() / int64(max(1, p.w.attempts.Load()))
	return int(min(part/2/perRecord, unlimited))
}

// recordLimit returns how many records may be delivered before the clock is asked again.
func (t *partitionTimers) recordLimit() int {
	switch {
	case t.clock == nil:
		return math.MaxInt
	case !t.growth.measured:
		return 1
	}
	return t.clock.Remaining()
}

// restartIfTimersMayMakeRoom takes the error of an attempt. If the state is full, it returns partition.ErrRestart instead where the next
// attempt can do better: with a smaller batch, or by firing the due timers first.
func (p *Partition) restartIfTimersMayMakeRoom(err error) error {
	g := &p.timers.growth
	if p.timers.clock == nil || !errors.Is(err, state.ErrFull) || g.records == 0 {
		return err
	}
	if g.records > 1 {
		return partition.ErrRestart
	}
	if g.retried || !p.store.FirstTimer().IsDue(timers.Now()) {
		return err
	}
	g.retried = true
	return partition.ErrRestart
}
