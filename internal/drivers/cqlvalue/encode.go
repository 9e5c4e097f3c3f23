// Package cqlvalue encodes, compares and converts CQL values, and decides whether the data or the program caused an error.
// It is the part of the statement binder (cassandra/internal/binder) that needs no server, so package sink can use it for keys.
package cqlvalue

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"reflect"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/internal/drivers/cqlerror"
)

// Encode returns a copy of the bytes that gocql sends for v, or nil for null. Its error is a [DataError] or a [ProgramError].
func Encode(t gocql.TypeInfo, v any) (encoded []byte, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = DataError(fmt.Errorf("marshaling a %T panicked: %v", v, p))
		}
	}()
	if v == nil {
		return nil, nil // gocql fails on an untyped nil for user-defined types and vectors
	}
	if reflect.TypeOf(v) == namedValueType {
		return nil, ProgramError(errors.New("batches do not support gocql.NamedValue; pass plain values in the order of the markers"))
	}
	if err := walk(t, reflect.ValueOf(v), checkType); err != nil {
		return nil, ProgramError(err)
	}
	encoded, err = gocql.Marshal(t, v)
	if err == nil {
		return bytes.Clone(encoded), nil
	}
	if remedy := walk(t, reflect.ValueOf(v), checkFields); remedy != nil {
		return nil, ProgramError(fmt.Errorf("%w; %w", err, remedy))
	}
	return nil, Blame(err)
}

func checkType(t gocql.TypeInfo, v reflect.Value) error {
	return cmp.Or(checkDriver(v), checkEncoding(t, v), checkNestedUDT(t, v))
}

// Blame decides whether the program or the data caused an error of gocql.Marshal.
func Blame(err error) error {
	if cqlerror.IsWrongType(err.Error()) {
		return ProgramError(fmt.Errorf("%w; bind a Go type that the driver can encode for this column", err))
	}
	return DataError(err)
}

var namedValueType = reflect.TypeOf(gocql.NamedValue("", nil))

// IsUnset reports whether v leaves its column unchanged.
func IsUnset(v any) bool { return v == any(gocql.UnsetValue) }

// Deferred returns an argument for a gocql query that is encoded with [Encode] when the query runs. observe, if not nil, then
// receives the marker's type.
func Deferred(v any, observe func(gocql.TypeInfo)) any {
	_, wrapped := v.(deferred)
	if wrapped || v == nil || IsUnset(v) || reflect.TypeOf(v) == namedValueType {
		return v
	}
	return deferred{v, observe}
}

type deferred struct {
	value   any
	observe func(gocql.TypeInfo)
}

func (d deferred) MarshalCQL(t gocql.TypeInfo) ([]byte, error) {
	if d.observe != nil {
		d.observe(t)
	}
	return Encode(t, d.value)
}

// String shows the value to query observers.
func (d deferred) String() string { return fmt.Sprint(d.value) }
