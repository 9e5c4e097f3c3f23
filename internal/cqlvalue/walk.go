package cqlvalue

import (
	"reflect"
	"strings"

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
	if isGocqlxUDT(v.Type()) {
		return gocqlxFields(v)[name]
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

// isGocqlxUDT reports whether t is the wrapper in which gocqlx binds a struct that embeds gocqlx.UDT. Its MarshalUDT only passes
// the struct's fields to gocql.
func isGocqlxUDT(t reflect.Type) bool {
	return t.Name() == "udt" && isGocqlx(t.PkgPath())
}

func isGocqlx(importPath string) bool {
	return strings.HasPrefix(importPath, "github.com/scylladb/gocqlx/v")
}

// gocqlxFields returns the fields of such a wrapper by their CQL names. gocqlx has no accessor for them.
func gocqlxFields(wrapper reflect.Value) map[string]reflect.Value {
	if !wrapper.CanInterface() { // gocql skips an unexported field
		return nil
	}
	addressable := reflect.New(wrapper.Type()).Elem()
	addressable.Set(wrapper)
	field := addressable.FieldByName("field")
	if !field.IsValid() { // A later version may differ.
		return nil
	}
	fields, _ := reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Elem().Interface().(map[string]reflect.Value)
	return fields
}
