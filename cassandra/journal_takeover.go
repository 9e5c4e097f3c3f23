package cassandra

import (
	"context"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/cassandra/internal/journalentry"
	"github.com/tenure-go/tenure/internal/groupcommit"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// TakeOver installs the tenure's token in the named journal and replays what earlier owners committed but did not
// apply. When it returns, [JournalWriter.Query] sees every committed write.
//
// Use one name for each resource, usually t.Resource(). Names are shared by all users of the keyspace. The error is a
// *[fence.StaleError] if a higher token is installed, and a *[BlockedError] if the replay is refused.
func (j *Journal) TakeOver(ctx context.Context, t *ownership.Tenure, name string) (*JournalWriter, error) {
	log, err := j.log.TakeOver(ctx, t, name)
	if err != nil {
		return nil, err
	}
	return j.newWriter(ctx, log, name)
}

// TakeOverAs is [Journal.TakeOver] for a stamp that came from elsewhere. See [Fence.TakeOverAs].
func (j *Journal) TakeOverAs(ctx context.Context, stamp fence.Stamp, name string) (*JournalWriter, error) {
	log, err := j.log.TakeOverAs(ctx, stamp, name)
	if err != nil {
		return nil, err
	}
	return j.newWriter(ctx, log, name)
}

func (j *Journal) newWriter(ctx context.Context, log *Writer, name string) (*JournalWriter, error) {
	w := &JournalWriter{j: j, name: name, log: log}
	log.location = fmt.Sprintf("journal %.60q", name)
	log.binder = log.binder.Next(j.statements, log.route)
	log.queue, log.onCommitted = groupcommit.New(w.queueConfig()), w.onCommitted
	if err := w.load(ctx); err != nil {
		// The token is installed, so a failure is not "not applied".
		return nil, fmt.Errorf("taking over %s: %w", log.location, unknownError(nil, markRecoverable(err)))
	}
	return w, nil
}

// load reads the journal's state and replays its entry if necessary.
func (w *JournalWriter) load(ctx context.Context) error {
	var state journalState
	f := w.j.log
	err := w.log.retry(ctx, func() error {
		offset, _, err := f.admin().ReadClock(ctx, w.log.route)
		if err != nil {
			return err
		}
		w.serverTime, w.serverTimeAt = time.Now().Add(offset.Low), f.clock.Now()
		state, err = w.j.readState(ctx, w.name, w.j.texts.readAll, f.client.Serial())
		return err
	})
	if err != nil {
		return err
	}
	w.lastTimestamp = max(state.id, state.applied)
	w.checkpoint.Store(&state.checkpoint)
	if ahead := time.UnixMicro(w.lastTimestamp).Sub(w.serverTime); ahead > time.Minute {
		w.log.reportTrouble(&retrier{attempts: 1, began: time.Now()}, fmt.Errorf("the journal's timestamps are %v ahead of the server's clock, "+
			"so they override manual repairs for that long; check the servers' clocks", ahead.Round(time.Second)))
	}
	if state.id <= state.applied {
		return nil
	}
	return w.replay(ctx, state)
}

// replay applies a stored entry with its original timestamps.
func (w *JournalWriter) replay(ctx context.Context, state journalState) error {
	stored, err := journalentry.Decode(state.entry)
	if err == nil && stored.Last() != state.id {
		err = journalentry.ErrCorrupt
	}
	if err == nil {
		return w.apply(ctx, &pendingEntry{id: state.id, stored: stored})
	}
	// During the read, the previous owner may have marked the entry and staged its next one.
	var again journalState
	readErr := w.log.retry(ctx, func() (err error) {
		again, err = w.j.readHead(ctx, w.name)
		return err
	})
	if readErr != nil || again.applied >= state.id {
		return readErr
	}
	return w.publish(ctx, state.id, w.blocked(state.id, "", err))
}
