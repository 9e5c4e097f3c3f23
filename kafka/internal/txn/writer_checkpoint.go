package txn

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/adapter/hint"
	"github.com/tenure-go/tenure/internal/fencing/groupcommit"
	"github.com/tenure-go/tenure/internal/fencing/writeguard"
	"github.com/tenure-go/tenure/kafka/internal/checkpoint"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/kafka/internal/mode"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// ErrCheckpointLost is exported and documented by package kafka.
var ErrCheckpointLost = ownership.Recoverable(errors.New("the checkpoint was lost"))

// WriteCheckpoint commits records together with a checkpoint, and reports the verdict.
func (w *Writer) WriteCheckpoint(ctx context.Context, text string, records ...*kgo.Record) (fence.Verdict, error) {
	began := time.Now()
	v, err := writeguard.Write(ctx, writeguard.Operation{}, func() (fence.Verdict, error) { return w.commitCheckpoint(ctx, text, records) })
	return w.Report(ctx, v, err, time.Since(began))
}

func (w *Writer) commitCheckpoint(ctx context.Context, text string, records []*kgo.Record) (fence.Verdict, error) {
	record, err := w.f.checkpoints.Record(w.stamp.Resource, text)
	if err == nil {
		err = w.whileOwner(ctx, func(ctx context.Context, caller checkpoint.Caller) error {
			return w.f.checkpoints.Prepare(ctx, caller, record)
		})
	}
	if err != nil {
		return groupcommit.Unsent(err), err
	}
	verdict, err := w.Commit(ctx, records, nil, record)
	w.f.checkpoints.Forget(err)
	if verdict == fence.Accepted {
		w.noteCheckpoint(ctx)
	}
	return verdict, err
}

// Checkpoint returns the resource's last committed checkpoint, or "".
func (w *Writer) Checkpoint(ctx context.Context) (text string, _ error) {
	commit := func(barrier *kgo.Record) error {
		_, err := w.Commit(ctx, nil, nil, barrier)
		return err
	}
	err := w.whileOwner(ctx, func(ctx context.Context, caller checkpoint.Caller) error {
		expected, err := w.hasNote() // Before the barrier, because a concurrent write can add the note.
		if err != nil {
			return ownership.Recoverable(err)
		}
		var found bool
		if text, found, err = w.f.checkpoints.Read(ctx, caller, commit); err != nil {
			return err
		}
		if found {
			w.noteCheckpoint(ctx)
		} else if expected {
			return fmt.Errorf("%w: topic %s no longer has it; find the position from the output, and store it with WriteCheckpoint "+
				"or as a record with the key %q and the value \"1:POSITION\"", ErrCheckpointLost, w.f.checkpoints.Name(), w.stamp.Resource)
		}
		return nil
	})
	if err != nil {
		return "", fmt.Errorf("reading the checkpoint of %s: %w", w.stamp.Resource, err)
	}
	return text, nil
}

// whileOwner calls use with a context that also ends when the tenure cannot commit or the Fence closes. Close waits for it.
func (w *Writer) whileOwner(ctx context.Context, use func(context.Context, checkpoint.Caller) error) error {
	ctx, leave, err := mode.UntilClosed(ctx, w.f.running)
	if err != nil {
		return err
	}
	defer leave()
	if err := w.canSend(); err != nil {
		return err
	}
	if !w.f.addSender() {
		return ownership.ErrClosed
	}
	defer w.f.senders.Done()
	ctx, stop := ctxutil.CancelWith(ctx, w.tenure.CommitContext())
	defer stop()
	return use(ctx, checkpoint.Caller{Tenure: w.tenure, Hooks: w.f.hooks, Stall: w.f.stall, Began: time.Now(), Server: w.server})
}

// A note is a hint in the claims log that a resource has committed a checkpoint. It distinguishes a lost checkpoint from one that was
// never written. An owner has read the claims log up to its own claim, so it has seen the notes of earlier owners.
const (
	noteScope  = "checkpoint"
	noteFormat = "1"
	noteTTL    = 100 * 365 * 24 * time.Hour
)

func (w *Writer) hasNote() (bool, error) {
	if w.noted.Load() || w.f.claims == nil {
		return w.noted.Load(), nil
	}
	log, err := w.f.claims()
	return err == nil && log.Hint(noteScope, w.stamp.Resource) != "", err
}

// noteCheckpoint adds a missing note. A failure does not change a verdict, and the next read or write tries again.
func (w *Writer) noteCheckpoint(ctx context.Context) {
	if noted, _ := w.hasNote(); noted || w.f.claims == nil {
		return
	}
	ctx, cancel := ctxutil.WithRequestTimeout(ctx, kclient.Patience(w.f.client.Timeout))
	defer cancel()
	note := hint.Hint{Scope: noteScope, Key: w.stamp.Resource, Value: noteFormat, TTL: noteTTL}
	if w.f.claims.PutHint(ctx, note) == nil {
		w.noted.Store(true)
	}
}
