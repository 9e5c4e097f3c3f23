package cassandra

import (
	"context"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/cassandra/internal/journalentry"
	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/fencing/groupcommit"
	"github.com/tenure-go/tenure/internal/fencing/writeguard"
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
	log.location = fmt.Sprintf("journal %.60q", name)
	log.binder = log.binder.Next(j.statements, log.route)
	w := &JournalWriter{applier: &applier{j: j, name: name, route: log.route, binder: log.binder}, log: log}
	access.Of(&w.journalWriterAccess).w = w
	log.queue, log.onCommitted = groupcommit.New(w.queueConfig()), w.onCommitted
	defer log.watch(ctx)()
	if err := w.load(ctx); err != nil {
		// The token is installed, so a failure is not "not applied".
		err = fmt.Errorf("taking over %s: %w", log.location, unknownError(nil, markRecoverable(err)))
		return nil, writeguard.ReportFailure(ctx, err)
	}
	return w, nil
}

// load reads the journal's state and replays its entry if necessary.
func (w *JournalWriter) load(ctx context.Context) error {
	var state journalState
	err := w.log.retry(ctx, func(ctx context.Context) error {
		forSmallReads := w.j.log.client.OnLeaseSession(ctx)
		server, err := w.j.readClock(forSmallReads, w.log.route)
		if err != nil {
			return err
		}
		w.serverTime = server.time
		w.serverTimeAt = server.readAt
		if w.log.foundEmpty {
			return nil
		}
		state, err = w.j.readState(forSmallReads, w.name, w.j.texts.readHead, w.j.log.client.Serial())
		if err == nil && state.id > state.applied { // The entry can be large, and only a replay needs it.
			state, err = w.j.readWithEntry(ctx, w.name)
		}
		return err
	})
	if err != nil {
		return err
	}
	w.lastTimestamp = max(state.id, state.applied)
	w.checkpoint.Store(&state.checkpoint)
	if ahead := time.UnixMicro(w.lastTimestamp).Sub(w.serverTime); ahead > time.Minute {
		err := fmt.Errorf("%s: the journal's timestamps are %v ahead of the server's clock, "+
			"so they override manual repairs for that long; check the servers' clocks", w.log.location, ahead.Round(time.Second))
		hookutil.Report(w.j.cfg.Hooks, ownership.TroubleEvent{Kind: ownership.TroubleConfig, Resource: w.log.stamp.Resource, Attempt: 1, Err: err})
	}
	if state.id <= state.applied {
		return nil
	}
	return w.replay(ctx, state)
}

// serverClock is a server's time, and when it was read by the fence's clock.
type serverClock struct{ time, readAt time.Time }

// maxClockAge is how long later takeovers share a reading of a server's clock. A writer keeps its reading for ever.
const maxClockAge = time.Second

func (j *Journal) readClock(ctx context.Context, route cqlclient.Route) (*serverClock, error) {
	if last := j.lastClock.Load(); last != nil && j.log.clock.Now().Sub(last.readAt) < maxClockAge {
		return last, nil
	}
	offset, _, err := j.log.admin().ReadClock(ctx, route)
	if err != nil {
		return nil, err
	}
	server := &serverClock{time: time.Now().Add(offset.Low), readAt: j.log.clock.Now()}
	j.lastClock.Store(server)
	return server, nil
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
	readErr := w.log.retry(ctx, func(ctx context.Context) (err error) {
		again, err = w.j.readHead(ctx, w.name)
		return err
	})
	if readErr != nil || again.applied >= state.id {
		return readErr
	}
	return w.publish(ctx, state.id, w.blocked(state.id, "", err))
}
