package cqlvalue

import (
	"fmt"
	"math/big"
	"slices"

	"github.com/gocql/gocql"
)

// Convert encodes a value again for a column whose type has changed, as gocql would encode the decoded value. It fails if the
// new type cannot hold the whole value.
func Convert(from, to Type, value []byte) ([]byte, error) {
	if value == nil || from.Equal(to) {
		return value, nil
	}
	converted, ok := convert(from, to, value)
	if !ok {
		return nil, fmt.Errorf("the value was encoded for an earlier schema and does not fit the new type (%v, was %v)", to.ID, from.ID)
	}
	return converted, nil
}

func convert(from, to Type, value []byte) (_ []byte, ok bool) {
	if len(from.Parts) == 0 && len(to.Parts) == 0 {
		return convertScalar(from, to, value)
	}
	sameShape := from.ID == to.ID || from.ID == gocql.TypeSet && to.ID == gocql.TypeList || from.ID == gocql.TypeList && to.ID == gocql.TypeSet
	parts, ok := from.Split(value)
	if !ok || !sameShape {
		return nil, false
	}
	converted := make([][]byte, len(parts))
	if !to.IsCollection() {
		converted = make([][]byte, len(to.Parts))
	}
	for i, part := range parts {
		if part == nil {
			continue
		}
		at := newPosition(from, to, i)
		if at < 0 || at >= len(converted) {
			return nil, false
		}
		var err error
		converted[at], err = Convert(from.Part(i), to.Part(at), part)
		if err != nil {
			return nil, false
		}
	}
	return to.Join(converted), true
}

// newPosition returns where a part belongs in the new type, or -1. Fields are matched by name. A field whose position has a
// new name was renamed.
func newPosition(from, to Type, i int) int {
	if i >= len(from.Fields) {
		return i
	}
	at := slices.Index(to.Fields, from.Fields[i])
	if at < 0 && i < len(to.Fields) && !slices.Contains(from.Fields, to.Fields[i]) {
		return i
	}
	return at
}

func convertScalar(from, to Type, value []byte) (_ []byte, ok bool) {
	defer func() { _ = recover() }() // stored types are untrusted, and gocql panics on one that lacks its parts
	decoded, err := native(from.ID).NewWithError()
	if err != nil || gocql.Unmarshal(native(from.ID), value, decoded) != nil {
		return nil, false
	}
	if id, isUUID := decoded.(*gocql.UUID); isUUID && to.IsString() && to.ID != gocql.TypeBlob {
		decoded = id.String()
	}
	if n, isVarint := decoded.(**big.Int); isVarint && *n != nil && (*n).IsInt64() {
		decoded = (*n).Int64()
	}
	converted, err := Encode(native(to.ID), decoded)
	return converted, err == nil && converted != nil
}
