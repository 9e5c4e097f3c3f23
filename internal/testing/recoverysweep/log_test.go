package recoverysweep

import (
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// An eventLog collects the logs of all members and the steps of a case. It is printed if the case fails.
type eventLog struct {
	*slog.Logger
}

func newEventLog(t *testing.T) *eventLog {
	began := time.Now()
	sinceStart := func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey && a.Value.Kind() == slog.KindTime {
			return slog.Duration(a.Key, a.Value.Time().Sub(began).Round(time.Millisecond))
		}
		return a
	}
	text := new(testutil.Warnings)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the log has\n%s", text)
		}
	})
	return &eventLog{slog.New(slog.NewTextHandler(text, &slog.HandlerOptions{ReplaceAttr: sinceStart}))}
}

func (l *eventLog) note(format string, args ...any) { l.Info(fmt.Sprintf(format, args...)) }
