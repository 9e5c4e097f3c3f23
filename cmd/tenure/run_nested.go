package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/tenure-go/tenure/internal/procgroup"
	"github.com/tenure-go/tenure/internal/retry"
)

// nestingGrace lets the outer run end, if its command has started this one as a daemon.
const nestingGrace = time.Second

// refuseNesting fails if a run around this one holds the lock. The variables alone prove nothing: they may be those of another cluster,
// or of a run that has ended.
func (o *runOptions) refuseNesting(ctx context.Context, b backend, r lockRequest) error {
	outer := outerHolders(r.resource)
	if len(outer) == 0 || o.noWait {
		return nil
	}
	groups := []string{""}
	if k, ok := b.(*kafkaBackend); ok {
		groups = slices.DeleteFunc(slices.Compact([]string{k.lockGroup(r), o.group}), func(group string) bool { return group == "" })
	}
	for _, group := range groups {
		if isHeldBy(ctx, b, group, r.resource, outer) && retry.Sleep(ctx, nestingGrace) == nil && isHeldBy(ctx, b, group, r.resource, outer) {
			return fmt.Errorf("%q is held by the run that has started this one, so waiting would never end; remove the inner run, or give it another name", r.resource)
		}
	}
	return nil
}

// outerHolders returns the owners of the runs of a resource that have started this process. Its own variables name only the innermost
// run, and sudo removes them.
func outerHolders(resource string) (owners []string) {
	for _, environment := range append(procgroup.AncestorEnvironments(), os.Environ()) {
		if !slices.Contains(environment, resourceVariable+"="+resource) {
			continue
		}
		for _, variable := range environment {
			if owner, ok := strings.CutPrefix(variable, holderVariable+"="); ok {
				owners = append(owners, owner)
			}
		}
	}
	return owners
}

// isHeldBy returns false after an error. The group may not exist, and the acquisition reports any other trouble.
func isHeldBy(ctx context.Context, b backend, group, resource string, owners []string) bool {
	observer, err := b.observer(ctx, group)
	if err != nil {
		return false
	}
	defer observer.Close(ctx)
	h, err := observer.Holder(ctx, resource)
	return err == nil && !h.Vacant() && slices.Contains(owners, h.Owner.String())
}
