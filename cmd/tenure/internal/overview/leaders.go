package overview

import (
	"context"
	"errors"
	"fmt"

	"github.com/tenure-go/tenure/internal/adapter/failingleader"
	"github.com/tenure-go/tenure/internal/adapter/hint"
	"github.com/tenure-go/tenure/internal/base/storewatch"
	"github.com/tenure-go/tenure/internal/scheduling/jobstore"
	"github.com/tenure-go/tenure/ownership"
)

// readFailingLeaders adds the leaders that have reported a lasting failure. Leaders on Cassandra also run without the table of hints.
// So a missing table is an error too: a leader may be failing.
func (s scope) readFailingLeaders(ctx context.Context, o ownership.Observer) error {
	owners, err := failingleader.Read(ctx, jobstore.BackendOf(o).Hints)
	if errors.Is(err, hint.ErrNoTable) {
		return fmt.Errorf("leaders cannot report failures, because the table is missing; create it with: %s", s.command("schema apply"))
	}
	if err != nil {
		return fmt.Errorf("reading the reports of failing leaders: %w", err)
	}
	reason := fmt.Sprintf("its work had no success for %v; see that process's log. Another process may lead by now, and this report ends %v after the last such failure",
		storewatch.Limit, failingleader.TTL)
	for resource, owner := range owners {
		s.add(Row{Kind: kindLeader, Name: resource, Health: Problem, State: "failing", Owner: owner, Reason: reason, Next: s.command("holder", resource)})
	}
	return nil
}
