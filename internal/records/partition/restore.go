package partition

import "time"

// longRestore is the time after which a restore appears in the status and in the member's report. Each of them lengthens the claims log.
const longRestore = time.Second

// Restoring records how far Target.Load has read a changelog. A restore is not a slow call, however long it takes.
func (l *Loop) Restoring(offset, end int64) {
	l.mu.Lock()
	if l.step == restoring {
		l.failure = nil // The read has advanced.
	} else {
		l.state.begin(restoring)
	}
	isLong := time.Since(l.since) >= longRestore
	if isLong {
		l.restored = new(int(offset * 10 / end * 10))
	}
	l.mu.Unlock()
	if isLong {
		l.Supervisor.Loading(l.Number)
	}
}

// RestoreEnded follows the last call of Restoring.
func (l *Loop) RestoreEnded() {
	l.update(func() {
		l.state.begin(working)
		l.restored = nil
	})
	l.Supervisor.Loaded(l.Number)
}
