package kclient

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/loglimit"
)

// LogWarningsOnly returns an option that limits the user's logger to warnings and errors, for a client that handles none of
// the user's records.
func LogWarningsOnly(users []kgo.Opt) kgo.Opt {
	return wrapLogger(users, func(logger kgo.Logger) kgo.Logger { return warningsOnly{logger} })
}

// limitLog returns an option with which all clients together repeat a warning once a minute. During an outage they redial far more
// often than one plain client, because a lease depends on it. A logger at level Debug still gets every line.
func limitLog(users []kgo.Opt) kgo.Opt {
	return wrapLogger(users, func(logger kgo.Logger) kgo.Logger { return limitedLogger{logger, loglimit.New()} })
}

// wrapLogger returns an option that replaces the user's logger, if there is one.
func wrapLogger(users []kgo.Opt, wrap func(kgo.Logger) kgo.Logger) kgo.Opt {
	unchanged := kgo.WithHooks()
	probe, err := closedClient(baseValues(), without(users, isAboutRecords), disconnected)
	if err != nil {
		return unchanged
	}
	logger, ok := probe.OptValue(kgo.WithLogger).(kgo.Logger)
	if !ok {
		return unchanged
	}
	return kgo.WithLogger(wrap(logger))
}

type warningsOnly struct{ kgo.Logger }

func (l warningsOnly) Level() kgo.LogLevel { return min(l.Logger.Level(), kgo.LogLevelWarn) }

type limitedLogger struct {
	kgo.Logger
	limiter *loglimit.Limiter
}

func (l limitedLogger) Log(level kgo.LogLevel, msg string, keyvals ...any) {
	if level <= kgo.LogLevelWarn && l.Level() < kgo.LogLevelDebug {
		if _, allowed := l.limiter.Allow(loglimit.Line{Message: msg, Cause: fmt.Sprintln(keyvals...)}); !allowed {
			return
		}
	}
	l.Logger.Log(level, msg, keyvals...)
}
