package sinkadmin

import (
	"context"
	"fmt"

	"github.com/tenure-go/tenure/cmd/tenure/internal/backend"
	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/internal/sinkctl"
)

// planGroupStart decides whether a group without a position is a renamed sink or a second one.
func (r *repair) planGroupStart(ctx context.Context, p sinkPartition, change sinkctl.Change) (*step, error) {
	s := r.newStep(p, change.Next)
	s.request.Former = r.former
	if !change.Allows(s.request) {
		return nil, fmt.Errorf("group %.60q has no position for these topics, or another group has continued it; %s", r.former, change.Instructions(r.view.group, p.name))
	}
	s.decidesGroup = true
	if r.former == "" {
		s.effect = "starts as a second sink, and so applies the records that other groups have already applied to its database"
		return s, nil
	}
	s.request.To = max(0, change.Groups[r.former])
	s.effect = fmt.Sprintf("continues at the positions of group %q", r.former)
	return s, r.checkFormerHasStopped(ctx)
}

// checkFormerHasStopped keeps two groups from applying the same records. An operator needs no ACL on the former group.
func (r *repair) checkFormerHasStopped(ctx context.Context) error {
	described, err := r.view.backend.Admin.DescribeGroups(ctx, r.former)
	switch members := len(described[r.former].Members); {
	case backend.IsDenied(err):
		r.Notice("group %q was not checked for members, which needs the ACL Describe on it", r.former)
	case err != nil:
		return fmt.Errorf("reading group %q: %w", r.former, err)
	case members > 0:
		return fmt.Errorf("nothing was changed, because group %q still has members, so both groups would apply each record; stop its sink first", r.former)
	}
	return nil
}

// markFormer makes the former group's sink look for its successor if it starts again. That group may be retired, or hidden from this
// operator, so a failure does not stop the rename.
func (r *repair) markFormer(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, console.DefaultTimeout)
	defer cancel()
	former, err := openSink(ctx, r.view.backend, r.former)
	if err == nil {
		defer former.observer.Close(ctx)
		err = sinkctl.PutRenamed(ctx, former.log)
	}
	if err != nil {
		r.Notice("group %q was not marked as renamed, so delete its claims topic if that still exists: %v", r.former, err)
	}
}
