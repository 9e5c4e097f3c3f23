package run

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/tenure-go/tenure/cmd/tenure/internal/backend"
	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/internal/adapter/sessionfile"
	"github.com/tenure-go/tenure/ownership"
)

// runTrouble decides what a run does about the errors that the library retries, and about its warnings.
//
//  1. A missing permission ends the wait if the library retries the request, because then the lock depends on it. The library
//     reports an optional one, such as that of the queue, as a warning, whose Waited is 0.
//  2. Startup warnings are not shown, because they would repeat with every run. Doctor shows them. A long wait is shown.
//  3. Of consecutive failures, only those that are news are shown.
//  4. A failed renewal is shown only if the lock is lost.
type runTrouble struct {
	notice  func(format string, args ...any)
	endWait context.CancelCauseFunc
	waiting context.Context
	started atomic.Bool

	remedies console.Remedies
	renewal  atomic.Pointer[ownership.RenewalEvent] // The last one.
}

// OnTrouble implements [ownership.HookTrouble].
func (r *runTrouble) OnTrouble(e ownership.TroubleEvent) {
	shown := r.started.Load() || e.Kind == ownership.TroubleWaiting
	switch {
	case backend.IsDenied(e.Err) && e.Waited > 0 && r.waiting.Err() == nil:
		r.endWait(e.Err)
	case e.Resource == sessionfile.Resource, shown && r.remedies.IsNews(e.Err, e.Attempt == 1):
		r.notice("%s", console.ErrorText(e.Err))
	}
}

// OnRenewal implements [ownership.HookRenewal].
func (r *runTrouble) OnRenewal(e ownership.RenewalEvent) { r.renewal.Store(&e) }

// explainLoss applies rule 4.
func (r *runTrouble) explainLoss(loss error) error {
	last := r.renewal.Load()
	if last == nil || last.Err == nil {
		return loss
	}
	return fmt.Errorf("%w\nthe last renewal failed: %w", loss, last.Err)
}
