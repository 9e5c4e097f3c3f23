package fence

import (
	"context"
	"log/slog"

	"github.com/tenure-go/tenure/internal/loglimit"
	"github.com/tenure-go/tenure/ownership"
)

// The log keys that [NewLogHook] adds to those of package ownership. They are stable. KeyObserved is present, and
// true, only for a verdict of observe mode.
const (
	KeyVerdict  = "verdict"
	KeyObserved = "observed"
)

// NewLogHook returns a [ownership.Hook] that writes every verdict to log: stale
// and unknown ones as warnings, other refusals as information, the rest as debug.
// Of the unknown verdicts with the same cause, one a minute is a warning.
// A nil log means slog.Default() at the time of the call.
func NewLogHook(log *slog.Logger) ownership.Hook {
	if log == nil {
		log = slog.Default()
	}
	return logHook{log, loglimit.New()}
}

type logHook struct {
	log     *slog.Logger
	limiter *loglimit.Limiter
}

func (h logHook) OnVerdict(e VerdictEvent) {
	level := slog.LevelDebug
	var summary []slog.Attr
	switch e.Verdict {
	case Stale:
		level = slog.LevelWarn
	case Unknown:
		var allowed bool
		summary, allowed = h.limiter.Allow(loglimit.Line{Resource: e.Stamp.Resource, Cause: loglimit.Cause(e.Err, e.Stamp.Resource)})
		if allowed {
			level = slog.LevelWarn
		}
	case NotApplied:
		level = slog.LevelInfo
	}
	if !h.log.Enabled(context.Background(), level) {
		return
	}
	attrs := []slog.Attr{
		slog.String(ownership.KeyResource, e.Stamp.Resource),
		slog.String(ownership.KeyOwner, e.Stamp.Owner),
		slog.Int64(ownership.KeyToken, int64(e.Stamp.Token)),
		slog.String(KeyVerdict, e.Verdict.String()),
	}
	text := "fence: " + e.Verdict.String()
	if e.Observed {
		text = "fence: would have been " + e.Verdict.String()
		attrs = append(attrs, slog.Bool(KeyObserved, true))
	}
	if e.Err != nil {
		attrs = append(attrs, slog.String(ownership.KeyError, e.Err.Error()))
	}
	h.log.LogAttrs(context.Background(), level, text, append(attrs, summary...)...)
}
