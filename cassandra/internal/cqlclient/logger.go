package cqlclient

import (
	"fmt"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/internal/base/loglimit"
)

// LimitLog returns a logger that passes each text on once a minute. During an outage, gocql logs at least five lines a second.
func LimitLog(to gocql.StdLogger) gocql.StdLogger { return limitedLogger{to, loglimit.New()} }

type limitedLogger struct {
	to      gocql.StdLogger
	limiter *loglimit.Limiter
}

func (l limitedLogger) Print(v ...any)                 { l.write(fmt.Sprint(v...)) }
func (l limitedLogger) Printf(format string, v ...any) { l.write(fmt.Sprintf(format, v...)) }
func (l limitedLogger) Println(v ...any)               { l.write(fmt.Sprintln(v...)) }

func (l limitedLogger) write(text string) {
	if _, allowed := l.limiter.Allow(loglimit.Line{Cause: text}); allowed {
		l.to.Print(text)
	}
}
