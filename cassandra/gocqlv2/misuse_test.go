package gocqlv2_test

import (
	"strings"
	"testing"

	v2 "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/tenure-go/tenure/cassandra/gocqlv2"
)

// Driver v2 encodes any struct as a user-defined type, with null for the fields that it lacks.
func TestWrappersAreNotStoredAsEmptyValues(t *testing.T) {
	address := v2.UDTTypeInfo{Name: "address", Elements: []v2.UDTField{{Name: "a", Type: v2.NewNativeType(4, v2.TypeInt, "")}}}
	plain := struct {
		A int `cql:"a"`
	}{7}
	for _, wrapper := range []any{gocqlv2.Value(plain), gocqlv2.Into(&plain)[0]} {
		if encoded, err := v2.Marshal(address, wrapper); err == nil || !strings.Contains(err.Error(), "a result of gocqlv2") {
			t.Errorf("%T is encoded as %x, %v", wrapper, encoded, err)
		}
	}
}
