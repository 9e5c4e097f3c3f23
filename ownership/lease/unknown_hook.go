package lease

import "github.com/tenure-go/tenure/ownership"

// unknownReporter calls HookUnknown for one write that may be resent: once per unknown outcome, and once when the
// outcome is resolved.
type unknownReporter struct {
	o    *Ownership
	op   string
	on   string // resource or bucket; empty for sessions
	open bool
}

func (d *unknownReporter) report(err error) {
	d.open = true
	d.emit(err, ownership.Unknown)
}

// resolved reports the final outcome, if an unknown one was reported before.
func (d *unknownReporter) resolved(outcome ownership.Outcome) {
	if d.open {
		d.open = false
		d.emit(nil, outcome)
	}
}

func (d *unknownReporter) emit(err error, resolved ownership.Outcome) {
	ownership.Each(d.o.hooks, func(h ownership.HookUnknown) {
		h.OnUnknown(ownership.UnknownEvent{Op: d.op, Resource: d.on, Err: err, Resolved: resolved})
	})
}
