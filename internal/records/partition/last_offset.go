package partition

import "github.com/tenure-go/tenure/internal/records/sinkctl"

// inheritLastOffsets must precede this tenure's first status, which replaces the previous owner's.
func (l *Loop) inheritLastOffsets() {
	kind := l.Target.Kind()
	if l.snapshot().lastOffsets != nil || !kind.Worker || kind.External {
		return
	}
	offsets := make([]sinkctl.LastOffset, len(l.Inputs))
	for input, name := range l.Inputs {
		if kind.Stateful && sinkctl.LastStateOf(l.Log, name).IsInUse() { // The restore compares the state with the offset.
			continue
		}
		last := sinkctl.LastOffsetOf(l.Log, name)
		if last.Final {
			l.mayBeFinal.Store(true)
		}
		offsets[input] = last
	}
	l.SetLastOffsets(offsets, false)
}

// SetLastOffsets takes one for each input. settled means that the outcome of each commit is known, so they become final when the work stops.
func (l *Loop) SetLastOffsets(offsets []sinkctl.LastOffset, settled bool) {
	l.update(func() {
		l.lastOffsets = offsets
		l.offsetsSettled = settled
	})
}

// LastOffset returns that of an input, or the zero value.
func (l *Loop) LastOffset(input int) sinkctl.LastOffset { return l.snapshot().lastOffset(input) }

func (s state) lastOffset(input int) sinkctl.LastOffset {
	if s.lastOffsets == nil || s.lastOffsets[input] == (sinkctl.LastOffset{}) {
		return sinkctl.LastOffset{}
	}
	last := s.lastOffsets[input]
	last.Final = last.Final || s.offsetsSettled && s.step == stopped
	return last
}
