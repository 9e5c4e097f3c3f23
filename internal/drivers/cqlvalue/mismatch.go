package cqlvalue

import (
	"fmt"
	"math/big"
	"reflect"
	"slices"
	"strings"

	"github.com/gocql/gocql"
)

// checkEncoding refuses a Go type for which gocql returns no error but the wrong bytes.
func checkEncoding(t gocql.TypeInfo, v reflect.Value) error {
	switch {
	case t.Type() == gocql.TypeBigInt && v.Type() == reflect.TypeFor[big.Int]() && v.CanInterface():
		// gocql omits leading zero bytes, and the server refuses the result.
		const bigIntBytes = 8
		if encoded, _ := gocql.Marshal(t, v.Interface()); len(encoded) < bigIntBytes {
			return fmt.Errorf("gocql cannot encode a big.Int as %v; bind an int64", t)
		}
	case t.Type() == gocql.TypeDuration && v.Kind() == reflect.Int64 && encoderOf(v.Type()) == driverEncoder:
		// gocql encodes other types than int64 and time.Duration as a bigint, which the server stores as another duration.
		const zeroDuration = "\x00\x00\x00" // months, days and nanoseconds
		if encoded, _ := gocql.Marshal(t, reflect.Zero(v.Type()).Interface()); string(encoded) != zeroDuration {
			return fmt.Errorf("gocql cannot encode a %v as %v; bind a time.Duration", v.Type(), t)
		}
	}
	return nil
}

// checkNestedUDT refuses a struct that relies on gocqlx to name its fields, where gocqlx has not wrapped it: inside a collection or
// another struct. gocql would find no field, and store only nulls.
func checkNestedUDT(t gocql.TypeInfo, v reflect.Value) error {
	udt, ok := t.(gocql.UDTTypeInfo)
	if !ok || v.Kind() != reflect.Struct || encoderOf(v.Type()) != driverEncoder {
		return nil
	}
	marker, embeds := v.Type().FieldByName("UDT")
	isFound := func(field gocql.UDTField) bool { return udtField(v, field.Name).IsValid() }
	if !embeds || !isGocqlx(marker.Type.PkgPath()) || slices.ContainsFunc(udt.Elements, isFound) {
		return nil
	}
	return fmt.Errorf("gocql would store a %v with only null fields, because gocqlx maps the names of top-level values only; give each field a cql tag", v.Type())
}

// unknownField is a name that no MarshalUDT knows.
const unknownField = "tenure_unknown_field"

// checkFields finds a struct whose MarshalUDT refuses a field for its name, as that of gocqlx does after ALTER TYPE. Such a
// field fails in the same way as an invented one. If all fields fail in that way, the method has refused the value itself.
func checkFields(t gocql.TypeInfo, v reflect.Value) error {
	udt, ok := t.(gocql.UDTTypeInfo)
	if !ok || v.Kind() != reflect.Struct || !v.CanInterface() || v.Type().Implements(marshaler) {
		return nil
	}
	value, ok := v.Interface().(gocql.UDTMarshaler)
	if !ok {
		return nil
	}
	var unknown []string
	for _, field := range udt.Elements {
		if refusesName(value, field) {
			unknown = append(unknown, field.Name)
		}
	}
	if len(unknown) == 0 || len(unknown) == len(udt.Elements) && !isGocqlxUDT(v.Type()) {
		return nil
	}
	return fmt.Errorf("add the field %s to the Go type", strings.Join(unknown, ", "))
}

func refusesName(value gocql.UDTMarshaler, field gocql.UDTField) bool {
	_, err := value.MarshalUDT(field.Name, field.Type)
	if err == nil {
		return false
	}
	_, invented := value.MarshalUDT(unknownField, field.Type)
	return invented != nil && strings.ReplaceAll(invented.Error(), unknownField, field.Name) == err.Error()
}
