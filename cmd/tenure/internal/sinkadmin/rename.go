package sinkadmin

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/tenure-go/tenure/cmd/tenure/internal/backend"
	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
)

// planGroupStart decides whether a group without a position is a renamed sink or a second one.
func (r *repair) planGroupStart(p sinkPartition, change sinkctl.Change) (*step, error) {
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
	return s, nil
}

// formerGroups returns the groups at whose positions the steps continue.
func formerGroups(steps []*step) []string {
	var groups []string
	for _, s := range steps {
		switch request := s.request; {
		case request.Former != "":
			groups = append(groups, request.Former)
		case request.Action == sinkctl.Accept && request.Change.Kind == sinkctl.Returned:
			groups = slices.AppendSeq(groups, maps.Keys(request.Change.Groups))
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

// checkHasStopped keeps two groups from applying the same records. An operator needs no ACL on the former group.
func (r *repair) checkHasStopped(ctx context.Context, former string) error {
	described, err := r.view.backend.DescribeGroup(ctx, former)
	switch {
	case backend.IsDenied(err):
		r.Notice("group %q was not checked for members, which needs the ACL Describe on it", former)
	case err != nil:
		return fmt.Errorf("nothing was changed, because group %q could not be checked for members: %w", former, err)
	case len(described.Members) > 0:
		return fmt.Errorf("nothing was changed, because group %q still has members, so both groups would apply each record; stop its sink first", former)
	}
	return nil
}

// markRenamed makes a former group's sink look for its successor if it starts again. That group may be retired, or hidden from this
// operator, so a failure does not stop the rename.
func (r *repair) markRenamed(ctx context.Context, former string) {
	ctx, cancel := context.WithTimeout(ctx, console.DefaultTimeout)
	defer cancel()
	view, err := openSink(ctx, r.view.backend, former)
	if err == nil {
		defer view.observer.Close(ctx)
		err = sinkctl.PutRenamed(ctx, view.log)
	}
	if err != nil {
		r.Notice("group %q was not marked as renamed, so delete its claims topic if that still exists: %v", former, err)
	}
}
