package cqlvalue

import (
	"reflect"

	"github.com/gocql/gocql"
)

// adapted is a value that another driver's codec encodes. The module cassandra/gocqlv2 implements it without importing this
// package, and users combine that module with later versions of the library, so the methods must not change.
type adapted interface {
	gocql.Marshaler
	// UnwrapCQL returns the caller's value.
	UnwrapCQL() any
	// WrapCQL adapts a part of that value in the same way.
	WrapCQL(part any) any
}

var adaptedType = reflect.TypeFor[adapted]()

// Unwrap returns the caller's value if another driver encodes v, and otherwise v. Checks of an argument's Go type need it.
func Unwrap(v any) any {
	if a, ok := v.(adapted); ok {
		return a.UnwrapCQL()
	}
	return v
}

func asAdapted(v reflect.Value) (adapted, bool) {
	if v.Kind() != reflect.Struct || !v.CanInterface() || !v.Type().Implements(adaptedType) {
		return nil, false
	}
	return v.Interface().(adapted), true
}
