package cqlvalue

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/gocql/gocql"
)

// caseless is a Go type that only otherDriver encodes in lower case.
type caseless string

// otherDriver is an adapted value.
type otherDriver struct{ value any }

func (o otherDriver) UnwrapCQL() any     { return o.value }
func (otherDriver) WrapCQL(part any) any { return otherDriver{part} }

func (o otherDriver) MarshalCQL(t gocql.TypeInfo) ([]byte, error) {
	if s, ok := o.value.(caseless); ok {
		return gocql.Marshal(t, strings.ToLower(string(s)))
	}
	return gocql.Marshal(t, o.value)
}

func TestAdaptedValuesKeepTheirIdentity(t *testing.T) {
	for _, v := range []any{"a", time.Now(), []int{1}} {
		if Identity([]any{otherDriver{v}}) != Identity([]any{v}) || !reflect.DeepEqual(Unwrap(otherDriver{v}), Unwrap(v)) {
			t.Errorf("%v differs from its adapted value", v)
		}
	}
}

func TestAdaptedKeysOfUnknownTypes(t *testing.T) {
	loose := func(parts ...caseless) string {
		return CompareKey([]any{otherDriver{parts}}, make([][]gocql.TypeInfo, 1)).Loose
	}
	if loose("a", "B") != loose("b", "A") {
		t.Error("keys that are equal as sets count as different")
	}
	if loose("a") == loose("b") {
		t.Error("different keys count as possibly equal")
	}
}
