package metrics

import (
	"errors"
	"slices"
	"strings"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

const other = "other"

// causes is ordered: an error that matches several gets the first label.
var causes = []struct {
	err   error
	label string
}{
	{ownership.ErrRevoked, "revoked"}, {ownership.ErrStalled, "stalled"}, {ownership.ErrRefused, "refused"},
	{ownership.ErrExpired, "expired"}, {ownership.ErrClosed, "closed"}, {ownership.ErrReleased, "released"},
	{errors.New(other), other},
}

func causeOf(to ownership.State, cause error) string {
	for _, c := range causes {
		if errors.Is(cause, c.err) {
			return c.label
		}
	}
	switch {
	case cause == nil:
		return "none"
	case to == ownership.Released: // neither Release nor Close
		return "rebalanced"
	}
	return other
}

func transitionLabels(to ownership.State, cause error) metric.MeasurementOption {
	return metric.WithAttributes(label("state", to.String()), label("cause", causeOf(to, cause)))
}

var operations = []string{"open", "renew", "kill", "claim", "release", "move fence", "close", "revoke", fence.OpTakeOver, fence.OpWrite, other}

func operationLabel(op string) metric.MeasurementOption {
	if !slices.Contains(operations, op) {
		op = other
	}
	return metric.WithAttributes(label("operation", op))
}

var troubleKinds = append(ownership.TroubleKinds(), other)

func kindLabel(kind ownership.TroubleKind) metric.MeasurementOption {
	if !slices.Contains(troubleKinds, kind) {
		kind = other
	}
	return metric.WithAttributes(label("kind", string(kind)))
}

func outcomeLabel(o ownership.Outcome) metric.MeasurementOption {
	return metric.WithAttributes(label("outcome", o.String()))
}

func label(key, value string) attribute.KeyValue {
	return attribute.String(key, strings.ReplaceAll(strings.ToLower(value), " ", "_"))
}

// Labels beyond the fence's own verdicts.
const (
	expired     = fence.NotApplied + 1 + iota // refused locally, because the tenure was past its deadline
	wouldRefuse                               // by a fence in observe mode
)

var verdictLabels = [...]string{
	fence.Unknown: "unknown", fence.Accepted: "accepted", fence.Duplicate: "duplicate", fence.Stale: "stale",
	fence.NotApplied: "not_applied", expired: "expired", wouldRefuse: "would_refuse",
}

func verdictOf(e fence.VerdictEvent) fence.Verdict {
	switch {
	case e.Observed:
		return wouldRefuse
	case e.Verdict == fence.NotApplied && (errors.Is(e.Err, ownership.ErrExpired) || errors.Is(e.Err, ownership.ErrRefused)):
		return expired
	case e.Verdict > fence.NotApplied:
		return fence.Unknown
	}
	return e.Verdict
}

// maxNames bounds the shard set, group and job names that appear in labels.
const maxNames = 100

// boundedName returns name, or "other" once maxNames are in use. The caller holds mu.
func (h *Hook) boundedName(name string) string {
	if !h.names[name] && len(h.names) >= maxNames {
		return other
	}
	h.names[name] = true
	return name
}
