package gocqlv2

import (
	"reflect"

	v2 "github.com/apache/cassandra-gocql-driver/v2"
)

// This file resembles the walk in internal/drivers/cqlvalue, but follows the types of driver v2. It cannot call that package, because
// users combine this module with other versions of the library.

// checkFunc examines one value, without its parts.
type checkFunc func(v2.TypeInfo, reflect.Value) error

// walk checks v and each part of it that driver v2 encodes. It returns the first error.
func walk(t v2.TypeInfo, v reflect.Value, check checkFunc) error {
	if !v.IsValid() || !v.CanInterface() { // driver v2 encodes no unexported field
		return nil
	}
	if v.Kind() == reflect.Interface {
		return walk(t, v.Elem(), check)
	}
	if v.Type().Implements(marshaler) {
		return nil
	}
	if v.Kind() == reflect.Pointer && v.Type() != namedValueType {
		return walk(t, v.Elem(), check)
	}
	if err := check(t, v); err != nil {
		return err
	}
	switch t := t.(type) {
	case v2.CollectionType:
		return walkElements(t.Key, t.Elem, v, check)
	case v2.VectorType:
		return walkElements(nil, t.SubType, v, check)
	case v2.TupleTypeInfo:
		for i, element := range t.Elems {
			if err := walk(element, tupleElement(v, i), check); err != nil {
				return err
			}
		}
	case v2.UDTTypeInfo:
		for _, field := range t.Elements {
			if err := walk(field.Type, udtField(v, field.Name), check); err != nil {
				return err
			}
		}
	}
	return nil
}

// walkElements walks a collection or a vector. keyType is nil unless the column is a map.
func walkElements(keyType, elementType v2.TypeInfo, v reflect.Value, check checkFunc) error {
	if v.Kind() != reflect.Slice && v.Kind() != reflect.Array && v.Kind() != reflect.Map {
		return nil
	}
	for key, element := range v.Seq2() {
		if keyType != nil {
			if err := walk(keyType, key, check); err != nil {
				return err
			}
		} else if v.Kind() == reflect.Map { // a map[T]struct{} is a set
			element = key
		}
		if err := walk(elementType, element, check); err != nil {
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

// udtField finds a field as driver v2 does: by map key, by the last matching cql tag, or by name.
func udtField(v reflect.Value, name string) reflect.Value {
	if v.Type() == reflect.TypeFor[map[string]any]() {
		return v.MapIndex(reflect.ValueOf(name))
	}
	if v.Kind() != reflect.Struct || v.Type().Implements(udtMarshaler) {
		return reflect.Value{}
	}
	for i := v.NumField() - 1; i >= 0; i-- {
		if v.Type().Field(i).Tag.Get("cql") == name {
			return v.Field(i)
		}
	}
	return v.FieldByName(name)
}
