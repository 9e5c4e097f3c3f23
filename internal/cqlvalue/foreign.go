package cqlvalue

import (
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/ownership"
)

// checkDriver refuses a value that was written for another driver, at any depth that gocql encodes. gocql would ignore its
// marshaling method and store the underlying Go value, such as the plaintext of a type that encrypts itself.
func checkDriver(t gocql.TypeInfo, v reflect.Value) error {
	if !v.IsValid() {
		return nil
	}
	if v.Kind() == reflect.Interface {
		return checkDriver(t, v.Elem())
	}
	switch encoderOf(v.Type()) {
	case ownEncoder:
		return nil
	case foreignEncoder:
		return ownership.Invalid("Go type "+v.Type().String(), "written for another Cassandra driver",
			"must use the types and marshaling interfaces of github.com/gocql/gocql", "convert the value, or implement that package's Marshaler")
	}
	if v.Kind() == reflect.Pointer {
		return checkDriver(t, v.Elem())
	}
	switch t := t.(type) {
	case gocql.CollectionType:
		return checkCollection(t, v)
	case gocql.TupleTypeInfo:
		for i, element := range t.Elems {
			if err := checkDriver(element, tupleElement(v, i)); err != nil {
				return err
			}
		}
	case gocql.UDTTypeInfo:
		for _, field := range t.Elements {
			if err := checkDriver(field.Type, udtField(v, field.Name)); err != nil {
				return err
			}
		}
	}
	return nil
}

func checkCollection(t gocql.CollectionType, v reflect.Value) error {
	if v.Kind() != reflect.Slice && v.Kind() != reflect.Array && v.Kind() != reflect.Map {
		return nil
	}
	for key, element := range v.Seq2() {
		if t.Type() == gocql.TypeMap {
			if err := checkDriver(t.Key, key); err != nil {
				return err
			}
		} else if v.Kind() == reflect.Map { // a map[T]struct{} is a set
			element = key
		}
		if err := checkDriver(t.Elem, element); err != nil {
			return err
		}
	}
	return nil
}

func tupleElement(v reflect.Value, i int) reflect.Value {
	switch {
	case v.Kind() == reflect.Struct && i < v.NumField():
		return v.Field(i)
	case (v.Kind() == reflect.Slice || v.Kind() == reflect.Array) && i < v.Len():
		return v.Index(i)
	}
	return reflect.Value{}
}

// udtField finds a field as gocql does: by map key, by cql tag, or by name.
func udtField(v reflect.Value, name string) reflect.Value {
	if v.Type() == reflect.TypeFor[map[string]any]() {
		return v.MapIndex(reflect.ValueOf(name))
	}
	if v.Kind() != reflect.Struct {
		return reflect.Value{}
	}
	for i := range v.NumField() {
		if v.Type().Field(i).Tag.Get("cql") == name {
			return v.Field(i)
		}
	}
	return v.FieldByName(name)
}

// encoder says which code is meant to encode a Go type.
type encoder uint8

const (
	driverEncoder  encoder = iota // gocql
	ownEncoder                    // a method that gocql calls
	foreignEncoder                // another driver, or a method that only another driver calls
)

var (
	encoders sync.Map // reflect.Type to encoder

	marshaler      = reflect.TypeFor[gocql.Marshaler]()
	udtMarshaler   = reflect.TypeFor[gocql.UDTMarshaler]()
	foreignDrivers = []string{"github.com/apache/cassandra-gocql-driver", "github.com/scylladb/gocql/"}
)

func encoderOf(t reflect.Type) encoder {
	known, ok := encoders.Load(t)
	if !ok {
		known = findEncoder(t)
		encoders.Store(t, known)
	}
	return known.(encoder)
}

func findEncoder(t reflect.Type) encoder {
	pointer := reflect.PointerTo(t) // its method set includes both kinds of receiver
	_, hasMarshalCQL := pointer.MethodByName("MarshalCQL")
	_, hasMarshalUDT := pointer.MethodByName("MarshalUDT")
	inDriver := func(driver string) bool { return strings.HasPrefix(t.PkgPath()+"/", driver) }
	switch {
	case t.Implements(marshaler):
		return ownEncoder
	case hasMarshalCQL && !pointer.Implements(marshaler),
		hasMarshalUDT && !pointer.Implements(udtMarshaler),
		slices.ContainsFunc(foreignDrivers, inDriver):
		return foreignEncoder
	case t.Implements(udtMarshaler) && t.Kind() != reflect.Pointer: // gocql dereferences before it looks for MarshalUDT
		return ownEncoder
	}
	return driverEncoder
}
