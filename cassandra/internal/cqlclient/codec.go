package cqlclient

import (
	"bytes"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/ownership"
)

// The driver's types that appear in requests and responses.
type (
	UUID        = gocql.UUID
	Type        = gocql.TypeInfo
	Column      = gocql.ColumnInfo
	Consistency = gocql.Consistency
)

// IsText reports whether values of t must be valid UTF-8.
func IsText(t Type) bool { return t.Type() == gocql.TypeVarchar || t.Type() == gocql.TypeText }

// Raw is an encoded value; nil is null.
type Raw []byte

// MarshalCQL implements gocql.Marshaler.
func (m Raw) MarshalCQL(gocql.TypeInfo) ([]byte, error) { return m, nil }

// UnmarshalCQL implements gocql.Unmarshaler.
func (m *Raw) UnmarshalCQL(_ gocql.TypeInfo, b []byte) error {
	*m = bytes.Clone(b)
	return nil
}

// ComparesByBytes reports whether values of a type are equal only if their bytes are.
func ComparesByBytes(t gocql.TypeInfo) bool {
	switch t.Type() {
	case gocql.TypeAscii, gocql.TypeText, gocql.TypeVarchar, gocql.TypeBlob, gocql.TypeInt, gocql.TypeBigInt,
		gocql.TypeSmallInt, gocql.TypeTinyInt, gocql.TypeUUID, gocql.TypeTimeUUID, gocql.TypeTimestamp,
		gocql.TypeDate, gocql.TypeTime, gocql.TypeInet, gocql.TypeBoolean:
		return true
	}
	return false // for example, the decimals 1.0 and 1.00 are equal
}

// CheckBindable rejects a marker for a whole tuple. gocql counts it as one marker per element, then fails or panics.
func CheckBindable(c gocql.ColumnInfo) error {
	if t, ok := c.TypeInfo.(gocql.TupleTypeInfo); ok && len(t.Elems) > 1 {
		return ownership.Invalid("marker "+c.Name, "a whole tuple", "must be a type that gocql can bind", "use one marker per element, as in (?, ?)")
	}
	return nil
}

// OrZero returns *p, or the zero value for null.
func OrZero[T any](p *T) T {
	if p == nil {
		var zero T
		return zero
	}
	return *p
}
