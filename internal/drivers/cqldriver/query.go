package cqldriver

import (
	"reflect"

	"github.com/gocql/gocql"
)

// Retries is a retry policy that sends a failed request to at most that many further hosts. The fork's SimpleRetryPolicy would
// retry a serial read on the same host, and not at all after a timeout.
type Retries int

// NoRetry sends a request once. In the fork, a nil policy means three retries.
const NoRetry = Retries(0)

// Attempt implements [gocql.RetryPolicy].
func (n Retries) Attempt(q gocql.RetryableQuery) bool { return n > 0 && q.Attempts() <= int(n) }

// GetRetryType implements [gocql.RetryPolicy].
func (n Retries) GetRetryType(error) gocql.RetryType {
	if n == NoRetry {
		return gocql.Rethrow
	}
	return gocql.RetryNextHost
}

// Query is a value that embeds a *gocql.Query, as the queries of gocqlx do.
type Query interface{ Statement() string }

// HasQuery reports whether q leads to a *gocql.Query without a nil pointer.
func HasQuery(q Query) bool {
	embedded := field(reflect.ValueOf(q), "Query")
	return embedded.IsValid() && !embedded.IsZero()
}

// field returns a field of a struct or of a pointer to one. The result is invalid if there is none, or a pointer is nil.
func field(v reflect.Value, name string) reflect.Value {
	v = reflect.Indirect(v)
	if v.Kind() != reflect.Struct {
		return reflect.Value{}
	}
	found, ok := v.Type().FieldByName(name)
	if !ok {
		return reflect.Value{}
	}
	value, _ := v.FieldByIndexErr(found.Index)
	return value
}
