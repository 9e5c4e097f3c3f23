package cqldriver

import (
	"fmt"
	"reflect"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/ownership"
)

// This file has Tenure's only reads of gocql's private fields. Each notices a setting that would otherwise be ignored silently, and
// that no method, hook or observer of the driver shows. [Traits.Unsupported] refuses a driver without these fields.

const (
	configField    = "cfg"
	timestampField = "defaultTimestampValue"
)

// checkPrivateFields returns an error unless the types of a session and of a query have the fields that this file reads.
func checkPrivateFields(session, query reflect.Type) error {
	if err := checkField(session, configField, reflect.TypeFor[gocql.ClusterConfig]()); err != nil {
		return err
	}
	return checkField(query, timestampField, reflect.TypeFor[int64]())
}

func checkField(owner reflect.Type, name string, want reflect.Type) error {
	if found, _ := owner.FieldByName(name); found.Type == want && len(found.Index) == 1 {
		return nil
	}
	return ownership.Invalid("gocql", fmt.Sprintf("a version whose %v has no field %s of type %v", owner, name, want),
		"must be a version that Tenure supports", "upgrade Tenure, or use a version that docs/reference/drivers.md lists")
}

// SessionConfig returns a session's own copy of its configuration. The driver gives a HostDialer no settings, and ignores SslOpts
// beside one. So a dialer has no other way to notice TLS that was added to a copy of the configuration, and would send the
// password in the clear.
func SessionConfig(s *gocql.Session) *gocql.ClusterConfig {
	config := reflect.ValueOf(s).Elem().FieldByName(configField)
	return (*gocql.ClusterConfig)(config.Addr().UnsafePointer())
}

// Timestamp returns the argument of a query's WithTimestamp, or 0. The driver has no getter for it. BoundQuery refuses such a
// query, because a fenced write would ignore the timestamp, and an older value could then replace a newer one.
func Timestamp(q Query) int64 {
	timestamp := field(reflect.ValueOf(q), timestampField)
	if !timestamp.CanInt() { // Configure refuses this driver, so no statement is written.
		return 0
	}
	return timestamp.Int()
}
