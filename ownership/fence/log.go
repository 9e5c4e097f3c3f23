package fence

import (
	"context"
	"log/slog"

	"github.com/tenure-go/tenure/internal/base/logkey"
	"github.com/tenure-go/tenure/internal/base/loglimit"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/internal/ending"
)

// The log keys that [NewLogHook] adds to those of package ownership. They are stable. keyObserved is present, and
// true, only for a verdict of observe mode.
const (
	keyVerdict  = "verdict"
	keyObserved = "observed"
)

// NewLogHook returns a [ownership.Hook] that writes every verdict to log. Stale and Unknown are warnings, but Unknown
// only once a minute for each cause. Other refusals and cancelled writes have the level Info, and the rest Debug.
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
	level, summary := h.levelOf(e)
	if !h.log.Enabled(context.Background(), level) {
		return
	}
	attrs := []slog.Attr{
		slog.String(logkey.Resource, e.Stamp.Resource),
		slog.String(ownership.KeyOwner, e.Stamp.Owner),
		slog.Int64(logkey.Token, int64(e.Stamp.Token)),
		slog.String(keyVerdict, e.Verdict.String()),
	}
	text := "fence: " + e.Verdict.String()
	if e.Observed {
		text = "fence: would have been " + e.Verdict.String()
		attrs = append(attrs, slog.Bool(keyObserved, true))
	}
	if e.Err != nil {
		attrs = append(attrs, slog.String(logkey.Error, e.Err.Error()))
	}
	h.log.LogAttrs(context.Background(), level, text, append(attrs, summary...)...)
}

// levelOf also returns the attributes that describe the suppressed warnings.
func (h logHook) levelOf(e VerdictEvent) (slog.Level, []slog.Attr) {
	switch {
	case e.Verdict == Stale:
		return slog.LevelWarn, nil
	case e.Verdict == NotApplied, e.Verdict == Unknown && ending.IsShutdown(e.Err):
		return slog.LevelInfo, nil
	case e.Verdict == Unknown:
		line := loglimit.Line{Resource: e.Stamp.Resource, Cause: loglimit.Cause(e.Err, e.Stamp.Resource)}
		if summary, allowed := h.limiter.Allow(line); allowed {
			return slog.LevelWarn, summary
		}
	}
	return slog.LevelDebug, nil
}
