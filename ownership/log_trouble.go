package ownership

import (
	"fmt"
	"log/slog"
	"time"

	"github.com/tenure-go/tenure/internal/base/logkey"
	"github.com/tenure-go/tenure/internal/base/loglimit"
)

const repairsPage = "https://github.com/tenure-go/tenure/blob/main/docs/repairs.md#"

// grouping says which events of a kind are repetitions of one another.
type grouping uint8

const (
	ungrouped  grouping = iota
	byCause             // They have the same cause, on any resource.
	byResource          // They have the same cause, resource and record.
)

// troubleFormat says how the log hook writes one kind.
type troubleFormat struct {
	level    slog.Level
	message  string
	section  string // of repairsPage
	grouping grouping
}

var troubleFormats = map[TroubleKind]troubleFormat{
	TroubleOutage:     {slog.LevelWarn, "requests to a server fail", "log-messages", byCause},
	TroubleWorkFailed: {slog.LevelWarn, "work has failed", "log-messages", byCause},
	TroubleBlocked:    {slog.LevelError, "a partition is blocked", "blocked-sink", byResource},
	TroubleDeadLetter: {slog.LevelWarn, "a record was rejected", "log-messages", ungrouped},
	TroubleDataLoss:   {slog.LevelError, "the brokers have lost data", "log-messages", ungrouped},
	TroubleCrash:      {slog.LevelWarn, "work starts slowly after a crash", "log-messages", ungrouped},
	TroubleQuarantine: {slog.LevelError, "work is quarantined", "quarantined-shard", byResource},
	TroubleJob:        {slog.LevelWarn, "a scheduled job needs attention", "overdue-job", ungrouped},
	TroubleWaiting:    {slog.LevelWarn, "a wait is unusually long", "log-messages", byCause},
	TroubleLimit:      {slog.LevelWarn, "a limit slows the work", "log-messages", byCause},
	TroubleConfig:     {slog.LevelWarn, "the configuration needs attention", "log-messages", ungrouped},
}

// unknownKindFormat is for the events of a third party's adapter.
var unknownKindFormat = troubleFormat{slog.LevelWarn, "retried error or warning", "log-messages", byCause}

func (h logHook) OnTrouble(e TroubleEvent) {
	format, known := troubleFormats[e.Kind]
	if !known {
		format = unknownKindFormat
	}
	attrs := append(troubleAttrs(e, format), slog.String(keyHelp, repairsPage+format.section))
	if format.grouping == ungrouped {
		h.write(format.level, format.message, attrs...)
		return
	}
	line := loglimit.Line{Message: format.message, Kind: string(e.Kind), Resource: e.Resource, Cause: loglimit.Cause(e.Err, e.Resource)}
	if format.grouping == byResource {
		line.Cause = fmt.Sprintln(e.Resource, e.Record, line.Cause)
	}
	h.writeLimited(line, format.level, slog.LevelDebug, attrs)
}

func troubleAttrs(e TroubleEvent, format troubleFormat) []slog.Attr {
	attrs := append([]slog.Attr{slog.String(keyKind, string(e.Kind))}, subjectAttrs(e.Resource, e.Owner)...)
	if r := e.Record; r != nil {
		attrs = append(attrs, slog.String(keyTopic, r.Topic), slog.Int(keyPartition, int(r.Partition)), slog.Int64(keyOffset, r.Offset))
		if r.DeadLetterTopic != "" {
			attrs = append(attrs, slog.String(keyDeadLetterTopic, r.DeadLetterTopic))
		}
	}
	if format.grouping != ungrouped || e.Attempt > 1 {
		attrs = append(attrs, slog.Int(keyAttempt, e.Attempt))
	}
	if waited := e.Waited.Round(time.Millisecond); waited > 0 {
		attrs = append(attrs, slog.Duration(keyWaited, waited))
	}
	return withError(attrs, e.Err)
}

// subjectAttrs omits what is empty.
func subjectAttrs(resource string, owner Owner) (attrs []slog.Attr) {
	if resource != "" {
		attrs = append(attrs, slog.String(logkey.Resource, resource))
	}
	if owner != (Owner{}) {
		attrs = append(attrs, slog.String(KeyOwner, owner.String()))
	}
	return attrs
}

func (h logHook) OnRecovery(e RecoveryEvent) {
	h.writeRecovery(h.limiter.End(e.Resource), e.Resource, e.Owner)
}

// writeRecovery uses the level Warn, so that a log that shows the beginning of an outage also shows its end. ended may be nil.
func (h logHook) writeRecovery(ended *loglimit.Series, resource string, owner Owner) {
	if ended == nil {
		return
	}
	attrs := append([]slog.Attr{slog.String(keyKind, ended.Kind)}, subjectAttrs(resource, owner)...)
	h.write(slog.LevelWarn, "recovered", append(attrs, slog.String(keyAfter, ended.Message), slog.Time(loglimit.KeySince, ended.Since))...)
}

// writeOutage logs a symptom of an outage that is not a TroubleEvent, such as a failed renewal.
func (h logHook) writeOutage(message, resource string, err error, repeated slog.Level, attrs []slog.Attr) {
	line := loglimit.Line{Message: message, Kind: string(TroubleOutage), Resource: resource, Cause: loglimit.Cause(err, resource)}
	attrs = append(attrs, slog.String(keyKind, line.Kind), slog.String(keyHelp, repairsPage+troubleFormats[TroubleOutage].section))
	h.writeLimited(line, slog.LevelWarn, repeated, attrs)
}

// writeLimited logs a repetition at the level repeated.
func (h logHook) writeLimited(line loglimit.Line, level, repeated slog.Level, attrs []slog.Attr) {
	summary, allowed := h.limiter.Allow(line)
	if !allowed {
		level = repeated
	}
	h.write(level, line.Message, append(attrs, summary...)...)
}
