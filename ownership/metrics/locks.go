package metrics

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/base/lockcall"
	"github.com/tenure-go/tenure/ownership"
)

type hookAccess = access.Dynamic[lockTimes]

// lockTimes is a [lockcall.Observer]. Its series have no label for the name, because names can be unbounded.
type lockTimes struct{ waits, holds metric.Float64Histogram }

// LockWaited records the wait of one call.
func (l *lockTimes) LockWaited(result lockcall.WaitResult, took time.Duration) {
	l.waits.Record(context.Background(), took.Seconds(), resultLabel(string(result)))
}

// LockHeld records the time of one call's function.
func (l *lockTimes) LockHeld(inDoubt bool, took time.Duration) {
	result := ownership.Ran
	if inDoubt {
		result = ownership.RanInDoubt
	}
	l.holds.Record(context.Background(), took.Seconds(), resultLabel(result.String()))
}

func resultLabel(result string) metric.MeasurementOption {
	return metric.WithAttributes(label("result", result))
}
