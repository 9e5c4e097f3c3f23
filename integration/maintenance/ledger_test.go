//go:build linux

package maintenance

import (
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/tenure-go/tenure/ownership/fence"
)

// A writeID numbers the writes of a fleet, from 1.
type writeID int64

// A ledger has the verdict of every write of a fleet.
type ledger struct {
	mu       sync.Mutex
	verdicts []fence.Verdict // by id − 1
}

// begin returns the id of a new write, whose verdict is Unknown.
func (l *ledger) begin() writeID {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.verdicts = append(l.verdicts, fence.Unknown)
	return writeID(len(l.verdicts))
}

func (l *ledger) finish(id writeID, verdict fence.Verdict) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.verdicts[id-1] = verdict
}

func (l *ledger) counts() map[fence.Verdict]int {
	l.mu.Lock()
	defer l.mu.Unlock()
	counts := map[fence.Verdict]int{}
	for _, verdict := range l.verdicts {
		counts[verdict]++
	}
	return counts
}

// check compares the verdicts with what the servers have stored.
func (l *ledger) check(stored []writeID) error {
	if l.counts()[fence.Accepted] == 0 {
		return errors.New("no write was accepted")
	}
	copies := map[writeID]int{}
	for _, id := range stored {
		copies[id]++
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	var faults []error
	for i, verdict := range l.verdicts {
		id := writeID(i + 1)
		switch {
		case copies[id] > 1:
			faults = append(faults, fmt.Errorf("write %d is stored %d times", id, copies[id]))
		case copies[id] == 0 && verdict == fence.Accepted:
			faults = append(faults, fmt.Errorf("write %d was accepted and is lost", id))
		case copies[id] == 1 && verdict != fence.Accepted && verdict != fence.Unknown:
			faults = append(faults, fmt.Errorf("write %d is stored, although its verdict was %q", id, verdict))
		}
	}
	return errors.Join(faults...)
}

func TestLedgerNoticesPlantedFaults(t *testing.T) {
	var l ledger
	expectError(t, l.check(nil), "no write was accepted")
	for _, verdict := range []fence.Verdict{fence.Accepted, fence.Unknown, fence.Stale, fence.NotApplied} {
		l.finish(l.begin(), verdict)
	}
	expectError(t, l.check([]writeID{1}), "")
	expectError(t, l.check([]writeID{1, 2}), "")
	expectError(t, l.check([]writeID{2}), "write 1 was accepted and is lost")
	expectError(t, l.check([]writeID{1, 1}), "write 1 is stored 2 times")
	expectError(t, l.check([]writeID{1, 3}), "write 3 is stored, although")
	expectError(t, l.check([]writeID{1, 4}), "write 4 is stored, although")
}
