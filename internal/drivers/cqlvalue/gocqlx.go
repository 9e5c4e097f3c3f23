package cqlvalue

import (
	"reflect"
	"strings"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/ownership"
)

// isGocqlxUDT reports whether t is the wrapper in which gocqlx binds a struct that embeds gocqlx.UDT. Its MarshalUDT only passes
// the struct's fields to gocql.
func isGocqlxUDT(t reflect.Type) bool {
	return isGocqlx(t.PkgPath()) && t.Implements(udtMarshaler)
}

func isGocqlx(importPath string) bool {
	return strings.HasPrefix(importPath, "github.com/scylladb/gocqlx/v")
}

// walkGocqlx walks the fields of such a wrapper. It reads them from a private field, because gocqlx exposes only their encoded
// bytes. Those do not show that a nested struct has lost its fields, or that a value's own encryption was skipped.
//
// The library does not import the program's version of gocqlx, so it can refuse another layout only when it meets a wrapper.
func walkGocqlx(t gocql.UDTTypeInfo, wrapper reflect.Value, check checkFunc) error {
	if !wrapper.CanInterface() { // gocql skips an unexported field
		return nil
	}
	if wrapper.Kind() != reflect.Struct {
		return unknownGocqlx(wrapper.Type())
	}
	addressable := reflect.New(wrapper.Type()).Elem()
	addressable.Set(wrapper)
	private := addressable.FieldByName("field")
	if !private.IsValid() || private.Type() != reflect.TypeFor[map[string]reflect.Value]() {
		return unknownGocqlx(wrapper.Type())
	}
	fields := *(*map[string]reflect.Value)(private.Addr().UnsafePointer())
	for _, field := range t.Elements {
		if err := walk(field.Type, fields[field.Name], check); err != nil {
			return err
		}
	}
	return nil
}

func unknownGocqlx(wrapper reflect.Type) error {
	return ownership.Invalid("Go type "+wrapper.String(), "from a version of gocqlx that Tenure does not know", "must have fields that Tenure can check",
		"upgrade Tenure, or give your struct cql tags and remove its gocqlx.UDT")
}
