package sinkctl

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/quarantine"
	"github.com/tenure-go/tenure/internal/retry"
)

// pausePoll is how often a paused partition looks for the expiry of its pause.
const pausePoll = time.Second

// AwaitTurn waits while the partition is paused or quarantined. It returns ErrRestart when requested is closed. The position must
// be known. Call Leave when the tenure is no longer held.
func (o *Owner) AwaitTurn(ctx context.Context, requested <-chan struct{}) error {
	ctx, stop := o.until(ctx, requested, func(context.Context) bool { return true })
	defer stop()
	pause, err := PauseOf(ctx, o.Log, o.name())
	if err != nil {
		return fmt.Errorf("reading the pauses of operators: %w", err)
	}
	o.Waiting()
	if err := o.awaitResume(ctx, pause.Paused); err != nil {
		return err
	}
	if !o.admitted {
		err = o.admit(ctx, pause.Lift)
		o.admitted = err == nil
	}
	return err
}

func (o *Owner) awaitResume(ctx context.Context, paused bool) error {
	defer o.update(func() { o.seekPause = "" })
	for {
		seekPause := cmp.Or(o.newest(ctx, func(r Request) bool { return r.Action == SeekPause }), &Request{}).ID
		o.update(func() {
			o.seekPause = seekPause
			o.paused = paused
			o.hasRun = o.hasRun || paused || seekPause != ""
		})
		if seekPause == "" && !paused {
			return nil
		}
		o.Leave() // A partition that does not run must not pass its trial.
		for seekPause == "" || Find(o.Log, o.name(), seekPause) != nil {
			o.Tenure.Progress()
			if err := retry.Sleep(ctx, min(pausePoll, cmp.Or(o.Timing.Stall/4, pausePoll))); err != nil {
				return err
			}
		}
	}
}

func (o *Owner) admit(ctx context.Context, lift time.Time) error {
	held := func(hold quarantine.Hold) string {
		if hold.Err() != nil && hold.Until.Equal(lift) {
			o.Quarantine.Lift(o.Number)
		}
		o.update(func() { o.hold = hold })
		return QuarantineRemedy(o.Group, o.name(), o.status().Record)
	}
	err := o.Quarantine.Admit(ctx, quarantine.Work{Shard: o.Number, Tenure: o.Tenure, Held: held, Report: o.Report})
	if err == nil { // Otherwise the status keeps the quarantine, so that an operator can end it while there is no owner.
		o.update(func() { o.hold = quarantine.Hold{} })
	}
	return err
}

// Leave tells the quarantine that the partition's work does not run.
func (o *Owner) Leave() {
	if o.admitted {
		o.admitted = false
		o.Quarantine.Leave(o.Tenure.CommitContext(), o.Number)
	}
}

// QuarantineRemedy says how an operator ends a quarantine. record is nil if the fatal record is unknown.
func QuarantineRemedy(group, partition string, record *int64) string {
	remedy := "deploy a fix, or try again with: " + Command("resume", group, partition)
	if record != nil {
		remedy += fmt.Sprintf("; to drop the fatal record at offset %d, run: %s", *record, SkipCommand(group, partition, *record))
	}
	return remedy
}
