package ownership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/tenure-go/tenure/internal/base/logkey"
	"github.com/tenure-go/tenure/internal/base/loglimit"
	"github.com/tenure-go/tenure/ownership/internal/ending"
)

// The keys of the attributes of [NewLogHook] that differ from run to run, for a handler that leaves them out.
const (
	KeyOwner     = "owner"
	KeySession   = "session"
	KeyRemaining = "remaining"
	KeyInState   = "in_state"
)

// Users' alerts and queries rely on these keys too.
const (
	keyResources = "resources"
	keyFrom      = "from"
	keyTo        = "to"
	keyCause     = "cause"
	keyOutcome   = "outcome"
	keyLatency   = "latency"
	keyTenures   = "tenures"
	keyOp        = "op"
	keyAttempt   = "attempt"
	keyWaited    = "waited"
	keyKind      = "kind"
	keyTopic     = "topic"
	keyPartition = "partition"
	keyOffset    = "offset"

	keyDeadLetterTopic = "dead_letter_topic"
	keyHelp            = "help"
	keyAfter           = "after"
	keyPaused          = "process_paused"
)

// NewLogHook returns a [Hook] that logs every event: trouble and losses at level Warn or Error, ownership changes and restores at
// Info, renewals and claims at Debug. A repeated error has its level when it begins and once a minute, however many resources it
// affects, and the message "recovered" marks its end. docs/repairs.md lists the messages. A nil log means slog.Default().
func NewLogHook(log *slog.Logger) Hook {
	if log == nil {
		log = slog.Default()
	}
	return logHook{log, loglimit.New()}
}

type logHook struct {
	log     *slog.Logger
	limiter *loglimit.Limiter
}

func (h logHook) write(level slog.Level, msg string, attrs ...slog.Attr) {
	h.log.LogAttrs(context.Background(), level, msg, attrs...)
}

func (h logHook) OnTransition(e Transition) {
	resource := e.Tenure.Resource()
	attrs := []slog.Attr{
		slog.String(logkey.Resource, resource),
		slog.String(KeyOwner, e.Tenure.Owner().String()),
		slog.Int64(logkey.Token, int64(e.Tenure.Token())),
		slog.String(keyFrom, e.From.String()),
		slog.String(keyTo, e.To.String()),
		slog.Duration(KeyRemaining, e.Remaining),
		slog.Duration(KeyInState, e.InState),
	}
	if e.Cause != nil {
		attrs = append(attrs, slog.String(keyCause, e.Cause.Error()))
	}
	if e.From == Held && errors.Is(e.Cause, ErrExpired) && e.Remaining < -time.Second { // Only a paused process notices the expiry this late.
		attrs = append(attrs, slog.Bool(keyPaused, true))
	}
	message := "tenure " + e.To.String()
	tenure := fmt.Sprint(resource, " ", e.Tenure.Token()) // A later tenure is no recovery of this one.
	switch e.To {
	case Suspect:
		h.writeOutage(message, tenure, e.Cause, slog.LevelInfo, attrs)
	case Lost:
		line := loglimit.Line{Message: message, Cause: tenure}
		h.writeLimited(line, slog.LevelWarn, slog.LevelInfo, attrs)
	default:
		h.write(slog.LevelInfo, message, attrs...)
	}
	if e.To == Released { // The retries of its fences have ended, and the next tenure does not show that their storage is back.
		h.limiter.End(resource, string(TroubleOutage))
	}
	if e.To == Held { // Held ends an outage, but not a failure of the work.
		ended := cmp.Or(h.limiter.End(tenure), h.limiter.End(resource, string(TroubleOutage)))
		h.writeRecovery(ended, resource, e.Tenure.Owner())
	}
}

func (h logHook) OnClaim(e ClaimEvent) {
	attrs := []slog.Attr{
		slog.Any(keyResources, e.Resources),
		slog.String(KeyOwner, e.Owner.String()),
		slog.Int64(logkey.Token, int64(e.Token)),
		slog.String(keyOutcome, e.Outcome.String()),
		slog.Duration(keyLatency, e.Latency),
	}
	attrs = withError(attrs, e.Err)
	if e.Outcome != Unknown || ending.IsShutdown(e.Err) {
		h.write(slog.LevelDebug, "claim", attrs...)
		return
	}
	h.writeLimited(loglimit.Line{Message: "claim", Cause: loglimit.Cause(e.Err, "")}, slog.LevelWarn, slog.LevelDebug, attrs)
}

func (h logHook) OnRenewal(e RenewalEvent) {
	attrs := []slog.Attr{
		slog.String(KeySession, e.Session),
		slog.String(KeyOwner, e.Owner.String()),
		slog.String(keyOutcome, e.Outcome.String()),
		slog.Duration(keyLatency, e.Latency),
		slog.Duration(KeyRemaining, e.Remaining),
		slog.Int(keyTenures, e.Tenures),
	}
	attrs = withError(attrs, e.Err)
	if e.Outcome != Applied {
		h.writeOutage("renewal", e.Owner.String(), e.Err, slog.LevelDebug, attrs)
		return
	}
	h.write(slog.LevelDebug, "renewal", attrs...)
	h.writeRecovery(h.limiter.End(e.Owner.String(), string(TroubleOutage)), "", e.Owner)
}

func (h logHook) OnSession(e SessionEvent) {
	level, msg := slog.LevelInfo, "session opened"
	if !e.Open {
		msg = "session ended"
		if e.Cause != nil {
			level = slog.LevelWarn
		}
	}
	attrs := []slog.Attr{slog.String(KeySession, e.Session), slog.String(KeyOwner, e.Owner.String())}
	if e.Cause != nil {
		attrs = append(attrs, slog.String(keyCause, e.Cause.Error()))
	}
	h.write(level, msg, attrs...)
}

func (h logHook) OnUnknown(e UnknownEvent) {
	attrs := []slog.Attr{
		slog.String(keyOp, e.Op),
		slog.String(logkey.Resource, e.Resource),
		slog.String(keyOutcome, e.Resolved.String()),
	}
	attrs = withError(attrs, e.Err)
	if e.Resolved == Unknown && ending.IsShutdown(e.Err) {
		h.write(slog.LevelInfo, "outcome unknown", attrs...)
		return
	}
	if e.Resolved == Unknown {
		h.writeOutage("outcome unknown", e.Resource, e.Err, slog.LevelDebug, attrs)
		return
	}
	h.write(slog.LevelInfo, "unknown outcome resolved", attrs...)
	if e.Resolved == Applied && e.Resource != "" {
		h.writeRecovery(h.limiter.End(e.Resource, string(TroubleOutage)), e.Resource, Owner{})
	}
}

func (h logHook) OnRestore(e RestoreEvent) {
	msg := "restoring state"
	if e.Done {
		msg = "state restored"
	}
	h.write(slog.LevelInfo, msg,
		slog.String(logkey.Resource, e.Resource),
		slog.Int64(keyOffset, e.Offset),
		slog.Int64("end", e.End),
		slog.Int("keys", e.Keys),
		slog.Int64("bytes", e.Bytes),
		slog.Duration("elapsed", e.Elapsed),
	)
}

func withError(attrs []slog.Attr, err error) []slog.Attr {
	if err == nil {
		return attrs
	}
	return append(attrs, slog.String(logkey.Error, err.Error()))
}
