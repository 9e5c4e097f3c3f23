package gocqlv2

import (
	"errors"
	"fmt"

	v2 "github.com/apache/cassandra-gocql-driver/v2"
	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/ownership"
)

// Scan executes a query and decodes its first row with driver v2. It returns v2.ErrNotFound if there is no row, and converts
// other errors with [Error].
func Scan(q *gocql.Query, dest ...any) error {
	if q == nil {
		return ownership.Invalid("query", "nil", "must not be nil", "pass the result of a writer's Query")
	}
	return Error(q.Scan(Into(dest...)...))
}

// Into returns scan destinations that driver v2 decodes. They can be reused for every row, as the package's example shows.
//
// As in driver v2, nil skips a column, and a tuple takes one destination for each element. A [gocql.Unmarshaler] is returned
// unchanged.
func Into(dest ...any) []any {
	wrapped := make([]any, len(dest))
	for i, d := range dest {
		switch d.(type) {
		case nil, gocql.Unmarshaler:
			wrapped[i] = d
		default:
			wrapped[i] = destination{d}
		}
	}
	return wrapped
}

// destination is a scan destination for gocql that driver v2 decodes.
type destination struct{ pointer any }

// MarshalUDT keeps a destination that is bound by mistake from being stored as a value without fields.
func (destination) MarshalUDT(string, v2.TypeInfo) ([]byte, error) {
	return nil, errors.New("a result of gocqlv2.Into is bound as a value; use gocqlv2.Value")
}

// UnmarshalCQL implements gocql.Unmarshaler.
func (d destination) UnmarshalCQL(info gocql.TypeInfo, data []byte) (err error) {
	defer func() {
		if p := recover(); p != nil {
			message := fmt.Sprintf("unmarshaling into a %T panicked: %v", d.pointer, p)
			err = codecError{v2.UnmarshalError(message), newCodecError[gocql.UnmarshalError](message)}
		}
	}()
	t, err := convertType(info)
	if err != nil {
		return programError{err}
	}
	err = v2.Unmarshal(t, data, d.pointer)
	if unmarshal, ok := errors.AsType[v2.UnmarshalError](err); ok {
		return codecError{err, newCodecError[gocql.UnmarshalError](string(unmarshal))}
	}
	return err
}
