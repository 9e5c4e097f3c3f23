package sinkadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tenure-go/tenure/cmd/tenure/internal/backend"
	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
)

// The results of a request. It is unknown until an owner has published its decision, and stays unknown if the request may have
// been applied in part.
const (
	resultApplied = "applied"
	resultRefused = "refused"
	resultUnknown = "unknown"
	resultNotSent = "not sent"
)

type resultRow struct {
	Partition string         `json:"partition"`
	Action    sinkctl.Action `json:"action"`
	From      int64          `json:"from"`
	To        int64          `json:"to"`
	Result    string         `json:"result"`
	Reason    string         `json:"reason,omitempty"`

	pending bool // An owner can still apply the request.
}

func (r resultRow) isPending() bool { return r.pending }

func (r resultRow) Cells() []string {
	return []string{r.Partition, string(r.Action), fmt.Sprint(r.From), fmt.Sprint(r.To), r.Result, r.Reason}
}

var refusals = map[sinkctl.Outcome]string{
	sinkctl.Moved:      "the partition had moved or changed since it was shown, or another request was decided first",
	sinkctl.OutOfRange: "the log no longer has that offset",
	sinkctl.TooLate:    "no owner read the request in time",
	sinkctl.External:   "the Worker stores its own offsets",
}

func newResultRow(r sinkctl.Request) resultRow {
	row := resultRow{Partition: r.Partition, Action: r.Action, From: r.From.Next, To: r.To}
	switch {
	case r.Result == nil:
		row.Result = resultUnknown
		row.pending = true
		row.Reason = "an owner can apply the request until " + console.FormatTime(r.Deadline())
	case r.Result.Outcome == sinkctl.Applied:
		row.Result = resultApplied
		row.To = r.Result.Next
		if r.Timer != "" {
			row.From = row.To
			row.Reason = r.Timer.Describe() + " was dropped"
		}
	case r.Result.Outcome == sinkctl.Moved && r.Timer != "":
		row.Result = resultRefused
		row.Reason = r.Timer.Describe() + " no longer exists, or another request was decided first"
	case r.Action == sinkctl.Accept && r.Change != nil && r.Change.Kind == sinkctl.Timers:
		// An owner removes the timers in several commits, and stores its decision only with the last one.
		row.Result = resultUnknown
		row.Reason = "the request expired or was replaced before it was complete; some timers may have been removed"
	default:
		row.Result = resultRefused
		row.Reason = fmt.Sprintf("%s; the partition was at offset %d", cmp.Or(refusals[r.Result.Outcome], string(r.Result.Outcome)), r.Result.Next)
	}
	return row
}

// decisionPoll is how often the command looks for the results of its requests, which it reads from memory.
const decisionPoll = 50 * time.Millisecond

// send stores the requests, waits for their results and prints them.
func (r *repair) send(ctx context.Context, steps []*step) error {
	sent, sendErr := r.put(ctx, steps)
	if sent == 0 {
		return sendErr
	}
	r.endSeekPauses(ctx) // The requests precede this in the log, so an owner sees them first.
	rows := r.results(steps, sent)
	for slices.ContainsFunc(rows, resultRow.isPending) && retry.Sleep(ctx, decisionPoll) == nil {
		rows = r.results(steps, sent)
	}
	r.awaitStatuses(ctx, steps[:sent])
	if err := console.PrintRows(r.Table("PARTITION", "ACTION", "FROM", "TO", "RESULT", "REASON"), rows...); err != nil {
		return err
	}
	switch {
	case slices.ContainsFunc(rows, resultRow.isPending):
		return errors.Join(sendErr, fmt.Errorf("%w: a request has no result yet and can still take effect; before you repeat the command, see 'tenure history --group %s %s'",
			context.Cause(ctx), r.view.group, rows[slices.IndexFunc(rows, resultRow.isPending)].Partition))
	case slices.ContainsFunc(rows, hasResult(resultNotSent)):
		return sendErr
	case slices.ContainsFunc(rows, hasResult(resultUnknown)):
		return fmt.Errorf("a request may have been applied in part; see 'tenure status sink %s', and repeat the command for that partition", r.view.group)
	case slices.ContainsFunc(rows, hasResult(resultRefused)):
		return fmt.Errorf("a request was refused and changed nothing; see 'tenure status sink %s', and repeat the command for that partition", r.view.group)
	}
	return nil
}

// statusDelay bounds the wait for the statuses that follow the results.
const statusDelay = 3 * time.Second

// awaitStatuses keeps the operator's next command from seeing the former positions.
func (r *repair) awaitStatuses(ctx context.Context, steps []*step) {
	ctx, cancel := context.WithTimeout(ctx, statusDelay)
	defer cancel()
	isOutdated := func(s *step) bool {
		status := sinkctl.StatusOf(r.view.log, s.request.Partition)
		return status != nil && status.Position != nil && status.Position.Request == s.request.From.Request
	}
	for slices.ContainsFunc(steps, isOutdated) && ctx.Err() == nil {
		_ = retry.Sleep(ctx, decisionPoll)
	}
}

// put returns the number of requests that may be stored.
func (r *repair) put(ctx context.Context, steps []*step) (sent int, _ error) {
	for i, s := range steps {
		s.request.Time = time.Now()            // The operator may have taken a long time to answer.
		if !s.request.Time.After(s.replaces) { // Another operator's clock is ahead.
			s.request.Time = s.replaces.Add(time.Millisecond)
		}
		err := sinkctl.Put(ctx, r.view.log, s.request)
		if backend.IsDenied(err) {
			return i, err
		}
		if err != nil {
			r.Notice("the request for %s may have been stored, so waiting for its result: %v", s.request.Partition, err)
			return i + 1, err
		}
	}
	return len(steps), nil
}

func (r *repair) results(steps []*step, sent int) (rows []resultRow) {
	for i, s := range steps {
		row := newResultRow(*cmp.Or(sinkctl.Find(r.view.log, s.request.Partition, s.request.ID), &s.request))
		if i >= sent {
			row.Result = resultNotSent
			row.Reason = ""
			row.pending = false
		}
		rows = append(rows, row)
	}
	return rows
}

func hasResult(result string) func(resultRow) bool {
	return func(r resultRow) bool { return r.Result == result }
}

// DescribeRequest returns a request and its result, as the history shows them.
func DescribeRequest(r sinkctl.Request) string {
	result := newResultRow(r)
	text := fmt.Sprintf("%s: from offset %d to %d, requested by %s", result.Result, result.From, result.To, r.By)
	if result.Reason != "" {
		text += "; " + result.Reason
	}
	return text
}
