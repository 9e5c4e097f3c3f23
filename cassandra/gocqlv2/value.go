package gocqlv2

import (
	"errors"
	"fmt"
	"reflect"

	v2 "github.com/apache/cassandra-gocql-driver/v2"
	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/ownership"
)

// CQL is [cassandra.CQL] for values that driver v2 encodes.
func CQL(text string, args ...any) cassandra.Statement {
	return cassandra.CQL(text, Values(args...)...)
}

// Values applies [Value] to each argument. Use it for the arguments of Query, and for the results of FenceConfig.OperationKey
// and of a sink's Key and Partition.
func Values(args ...any) []any {
	values := make([]any, len(args))
	for i, arg := range args {
		values[i] = Value(arg)
	}
	return values
}

// Value returns an argument that driver v2 encodes, such as a key for Fence.TakeOver. v may be anything that driver v2 can
// bind, including nil and v2.UnsetValue, except v2.NamedValue.
//
// A [gocql.Marshaler] is returned unchanged, so wrapping twice does no harm. Within a collection, tuple or user-defined type,
// a value that was written for gocql is refused with [cassandra.ErrStatementText], because driver v2 would ignore its methods.
func Value(v any) any {
	switch v.(type) {
	case nil, gocql.Marshaler:
		return v
	}
	if v == any(v2.UnsetValue) || v == any(gocql.UnsetValue) {
		return gocql.UnsetValue
	}
	return value{v}
}

// Unwrap returns the argument of [Value], for example for a part of a sink's State.Key. It returns any other value unchanged.
func Unwrap(v any) any {
	if wrapped, ok := v.(value); ok {
		return wrapped.original
	}
	return v
}

// value is an argument for gocql that driver v2 encodes.
type value struct{ original any }

// UnwrapCQL lets the library compare keys and follow schema changes as it does for a plain value.
func (v value) UnwrapCQL() any { return v.original }

// WrapCQL lets the library encode the parts of a key.
func (value) WrapCQL(part any) any { return Value(part) }

// Format shows the original value in errors.
func (v value) Format(f fmt.State, verb rune) { fmt.Fprintf(f, fmt.FormatString(f, verb), v.original) }

// MarshalCQL implements gocql.Marshaler.
func (v value) MarshalCQL(info gocql.TypeInfo) (encoded []byte, err error) {
	defer func() {
		if p := recover(); p != nil {
			message := fmt.Sprintf("marshaling a %T panicked: %v", v.original, p)
			err = codecError{v2.MarshalError(message), newCodecError[gocql.MarshalError](message)}
		}
	}()
	t, err := convertType(info)
	if err != nil {
		return nil, programError{err}
	}
	if err := walk(t, reflect.ValueOf(v.original), checkType); err != nil {
		return nil, programError{err}
	}
	encoded, err = v2.Marshal(t, v.original)
	if err == nil {
		return encoded, nil
	}
	if remedy := walk(t, reflect.ValueOf(v.original), checkFields); remedy != nil {
		return nil, programError{fmt.Errorf("%w; %w", err, remedy)}
	}
	if marshal, ok := errors.AsType[v2.MarshalError](err); ok {
		return nil, codecError{err, newCodecError[gocql.MarshalError](string(marshal))}
	}
	return nil, err
}

// MarshalUDT is called only by a session of driver v2, which would otherwise store this struct as a value without fields.
func (value) MarshalUDT(string, v2.TypeInfo) ([]byte, error) {
	return nil, errors.New("a result of gocqlv2.Value is bound on a session of driver v2; bind the plain value, or use gocqlv2.Unwrap")
}

// programError is a fault of the program or the schema. A sink blocks on it, and does not reject the record.
type programError struct{ error }

func (e programError) Unwrap() error { return e.error }

func (programError) Is(target error) bool {
	return target == cassandra.ErrStatementText || target == cassandra.ErrStatement || target == ownership.ErrInvalid
}

// codecError adds gocql's type to an error of driver v2's codec. A sink decides by that type whether to blame the record.
type codecError struct {
	error
	forGocql error
}

func (e codecError) Unwrap() []error { return []error{e.error, e.forGocql} }
