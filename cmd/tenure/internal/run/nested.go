package run

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tenure-go/tenure/cmd/tenure/internal/backend"
	"github.com/tenure-go/tenure/cmd/tenure/internal/runlock"
	"github.com/tenure-go/tenure/internal/adapter/procgroup"
	"github.com/tenure-go/tenure/internal/base/retry"
)

const (
	// nestingGrace lets the outer run end, if it is about to.
	nestingGrace = time.Second
	// detachedGrace is how long a run in another session waits for its outer run in silence.
	detachedGrace = 10 * time.Second
)

// refuseNesting fails if a run around this one holds the lock and waits for this one, as it does for every process of its session.
// The variables alone prove nothing: they may be those of another cluster, or of a run that has ended.
func (o *runOptions) refuseNesting(ctx context.Context, b backend.Backend, r runlock.Request) error {
	waiting, _ := outerHolders(r.Resource)
	if o.isHeldByAny(ctx, b, r, waiting) && retry.Sleep(ctx, nestingGrace) == nil && o.isHeldByAny(ctx, b, r, waiting) {
		return fmt.Errorf("%q is held by the run that has started this one, so waiting would never end; remove the inner run, or give it another name", r.Resource)
	}
	return nil
}

// warnOfNesting covers an outer run in another session, which may or may not wait for this one.
func (o *runOptions) warnOfNesting(ctx context.Context, b backend.Backend, r runlock.Request) (stop func()) {
	_, others := outerHolders(r.Resource)
	ctx, cancel := context.WithCancel(ctx)
	var warning sync.WaitGroup
	warning.Go(func() {
		if retry.Sleep(ctx, detachedGrace) == nil && o.isHeldByAny(ctx, b, r, others) {
			o.Notice("waiting for %q, which the run that has started this one still holds; if that run waits for this one, neither will end", r.Resource)
		}
	})
	return func() {
		cancel()
		warning.Wait()
	}
}

// outerHolders returns the owners of the runs of a resource that have started this process: those known to be in its session, and the
// others. Its own variables name only the innermost run, and sudo removes them.
func outerHolders(resource string) (sameSession, others []string) {
	shares := map[string]bool{}
	// The last process with an owner's variables is that run's supervisor, so it decides.
	for _, process := range append([]procgroup.Ancestor{{Environment: os.Environ()}}, procgroup.Ancestors()...) {
		if !slices.Contains(process.Environment, resourceVariable+"="+resource) {
			continue
		}
		for _, variable := range process.Environment {
			if owner, ok := strings.CutPrefix(variable, holderVariable+"="); ok {
				shares[owner] = process.SameSession
			}
		}
	}
	for owner, same := range shares {
		if same {
			sameSession = append(sameSession, owner)
		} else {
			others = append(others, owner)
		}
	}
	return sameSession, others
}

func (o *runOptions) isHeldByAny(ctx context.Context, b backend.Backend, r runlock.Request, owners []string) bool {
	if len(owners) == 0 || o.noWait {
		return false
	}
	return runlock.HeldByAny(ctx, b, r, owners)
}
