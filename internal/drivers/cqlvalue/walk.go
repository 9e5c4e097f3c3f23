package cqlvalue

import (
	"reflect"

	"github.com/gocql/gocql"
)

// checkFunc examines one value, without its parts.
type checkFunc func(gocql.TypeInfo, reflect.Value) error

// walk checks v and each part of it that gocql encodes. It returns the first error.
func walk(t gocql.TypeInfo, v reflect.Value, check checkFunc) error {
	if !v.IsValid() {
		return nil
	}
	if v.Kind() == reflect.Interface {
		return walk(t, v.Elem(), check)
	}
	if err := check(t, v); err != nil || encoderOf(v.Type()) == ownEncoder {
		return err
	}
	if v.Kind() == reflect.Pointer {
		return walk(t, v.Elem(), check)
	}
	switch t := t.(type) {
	case gocql.CollectionType:
		return walkCollection(t, v, check)
	case gocql.TupleTypeInfo:
		for i, element := range t.Elems {
			if err := walk(element, tupleElement(v, i), check); err != nil {
				return err
			}
		}
	case gocql.UDTTypeInfo:
		if isGocqlxUDT(v.Type()) {
			return walkGocqlx(t, v, check)
		}
		for _, field := range t.Elements {
			if err := walk(field.Type, udtField(v, field.Name), check); err != nil {
				return err
			}
		}
	}
	return nil
}

func walkCollection(t gocql.CollectionType, v reflect.Value, check checkFunc) error {
	if v.Kind() != reflect.Slice && v.Kind() != reflect.Array && v.Kind() != reflect.Map {
		return nil
	}
	for key, element := range v.Seq2() {
		if t.Type() == gocql.TypeMap {
			if err := walk(t.Key, key, check); err != nil {
				return err
			}
		} else if v.Kind() == reflect.Map { // a map[T]struct{} is a set
			element = key
		}
		if err := walk(t.Elem, element, check); err != nil {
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
