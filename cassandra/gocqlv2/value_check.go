package gocqlv2

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"

	v2 "github.com/apache/cassandra-gocql-driver/v2"
	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/ownership"
)

// The library does not look inside a value that marshals itself. This file makes its checks of Go types for driver v2. The checks
// of encoded bytes, such as keys, sizes and indexes, stay with the library.

var (
	marshaler      = reflect.TypeFor[v2.Marshaler]()
	udtMarshaler   = reflect.TypeFor[v2.UDTMarshaler]()
	namedValueType = reflect.TypeOf(v2.NamedValue("", nil))
	gocqlPackage   = reflect.TypeFor[gocql.UUID]().PkgPath()
)

// checkType refuses a Go type that driver v2 would encode wrongly, or not at all.
func checkType(t v2.TypeInfo, v reflect.Value) error {
	switch {
	case v.Type() == namedValueType:
		return errors.New("v2.NamedValue is not supported; pass plain values in the order of the markers")
	case isForeign(v.Type()):
		// Driver v2 would store the underlying Go value, such as the plaintext of a type that encrypts itself.
		return ownership.Invalid("Go type "+v.Type().String(), "written for another Cassandra driver",
			"must use the types and marshaling interfaces of driver v2", "convert the value, or bind it without package gocqlv2")
	case t.Type() == v2.TypeDuration && isNamedInt64(v.Type()):
		// Driver v2 encodes it as a bigint, which the server stores as another duration.
		return fmt.Errorf("driver v2 cannot encode a %v as a duration; bind a time.Duration", v.Type())
	}
	return nil
}

// isForeign reports whether t is a type of gocql, or has a marshaling method that driver v2 does not call.
func isForeign(t reflect.Type) bool {
	pointer := reflect.PointerTo(t) // its method set includes both kinds of receiver
	_, hasMarshalCQL := pointer.MethodByName("MarshalCQL")
	_, hasMarshalUDT := pointer.MethodByName("MarshalUDT")
	return t.PkgPath() == gocqlPackage ||
		hasMarshalCQL && !pointer.Implements(marshaler) ||
		hasMarshalUDT && !pointer.Implements(udtMarshaler)
}

func isNamedInt64(t reflect.Type) bool {
	return t.Kind() == reflect.Int64 && t != reflect.TypeFor[int64]() && t != reflect.TypeFor[time.Duration]()
}

// unknownField is a name that no MarshalUDT knows.
const unknownField = "tenure_unknown_field"

// checkFields finds a value whose MarshalUDT refuses a field for its name, as happens after ALTER TYPE. Such a field fails in
// the same way as an invented one. If all fields fail in that way, the method has refused the value itself.
func checkFields(t v2.TypeInfo, v reflect.Value) error {
	udt, ok := t.(v2.UDTTypeInfo)
	if !ok {
		return nil
	}
	fields, ok := v.Interface().(v2.UDTMarshaler)
	if !ok {
		return nil
	}
	var unknown []string
	for _, field := range udt.Elements {
		if refusesName(fields, field) {
			unknown = append(unknown, field.Name)
		}
	}
	if len(unknown) == 0 || len(unknown) == len(udt.Elements) {
		return nil
	}
	return fmt.Errorf("add the field %s to the Go type", strings.Join(unknown, ", "))
}

func refusesName(fields v2.UDTMarshaler, field v2.UDTField) bool {
	_, err := fields.MarshalUDT(field.Name, field.Type)
	if err == nil {
		return false
	}
	_, invented := fields.MarshalUDT(unknownField, field.Type)
	return invented != nil && strings.ReplaceAll(invented.Error(), unknownField, field.Name) == err.Error()
}
