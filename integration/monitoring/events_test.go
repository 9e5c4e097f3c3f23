//go:build linux

package monitoring

import (
	"cmp"
	"errors"
	"strings"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// eventLogger is a hook that logs each event with the panel and series that must show it. The library's log leaves out repetitions.
type eventLogger struct{ *service }

func (l eventLogger) add(panel, series string, value float64) {
	l.log.Info(eventMessage, "panel", panel, "series", strings.ReplaceAll(series, " ", "_"), "value", value)
}

func (l eventLogger) OnTransition(e ownership.Transition) { l.add(changesPanel, e.To.String(), 1) }

func (l eventLogger) OnTrouble(e ownership.TroubleEvent) {
	if e.Kind != ownership.TroubleDeadLetter {
		l.add(troublePanel, cmp.Or(string(e.Kind), "other"), 1)
	}
}

func (l eventLogger) OnUnknown(e ownership.UnknownEvent) {
	if e.Resolved == ownership.Unknown {
		l.add(unknownPanel, e.Op, 1)
	}
}

func (l eventLogger) OnVerdict(e fence.VerdictEvent) {
	late := errors.Is(e.Err, ownership.ErrExpired) || errors.Is(e.Err, ownership.ErrRefused)
	switch {
	case e.Verdict == fence.NotApplied && late:
		l.add(writesPanel, "expired", 1)
	case e.Verdict != fence.Accepted && e.Verdict != fence.Duplicate:
		l.add(writesPanel, e.Verdict.String(), 1)
	}
}

// OnRestore also suspends the restore while the work is broken, so that a scrape sees it.
func (l eventLogger) OnRestore(e ownership.RestoreEvent) {
	if e.Done {
		l.add(restoreTimePanel, "seconds", e.Elapsed.Seconds())
		l.add(restoreTimePanel, "count", 1)
		return
	}
	remaining := float64(e.End - e.Offset)
	l.add(restorePanel, l.Owner, remaining)
	l.awaitRepair()
	l.add(restorePanel, l.Owner, -remaining)
}

// totals sums the values that the replicas have logged for a panel, by series.
func (f *fleet) totals(panel string) map[string]float64 {
	sums := map[string]float64{}
	for _, e := range f.entries() {
		if e.Panel == panel {
			sums[e.Series] += e.Value
		}
	}
	return sums
}
