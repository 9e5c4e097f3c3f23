package cqldriver

import (
	"log"
	"reflect"
	_ "unsafe" // for go:linkname

	"github.com/gocql/gocql"
)

// globalLogger is gocql.Logger, which a program may have set. The fork has no such variable from v1.15, and this one is then nil.
//
//go:linkname globalLogger github.com/gocql/gocql.Logger
var globalLogger gocql.StdLogger

// DefaultLogger returns the logger of a session that sets none.
func DefaultLogger() gocql.StdLogger {
	if globalLogger == nil {
		return log.Default()
	}
	return globalLogger
}

// IsDefaultLogger reports whether a configuration's logger was not set by the user. The fork's NewCluster sets one.
func (t Traits) IsDefaultLogger(logger gocql.StdLogger) bool {
	return logger == nil || reflect.TypeOf(logger) == reflect.TypeOf(t.Defaults.Logger)
}
