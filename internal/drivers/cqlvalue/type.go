package cqlvalue

import (
	"encoding/binary"
	"reflect"
	"slices"
	"strings"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/internal/drivers/cqldriver"
)

// Type describes the encoding of a CQL type. Journal entries store its JSON form, which therefore must not change.
type Type struct {
	ID     gocql.Type `json:"id"`               // the option id of the native protocol
	Custom string     `json:"custom,omitempty"` // the class of a custom type, such as a vector
	Parts  []Type     `json:"parts,omitempty"`  // the element, the key and the value, or the fields
	Fields []string   `json:"fields,omitempty"` // the field names of a user-defined type
}

// TypeOf converts the driver's description of a type.
func TypeOf(info gocql.TypeInfo) Type {
	t := Type{ID: info.Type()}
	if t.ID == gocql.TypeCustom {
		t.Custom = info.Custom()
	}
	switch info := info.(type) {
	case gocql.CollectionType:
		if t.ID == gocql.TypeMap {
			t.Parts = append(t.Parts, TypeOf(info.Key))
		}
		t.Parts = append(t.Parts, TypeOf(info.Elem))
	case gocql.TupleTypeInfo:
		for _, element := range info.Elems {
			t.Parts = append(t.Parts, TypeOf(element))
		}
	case gocql.UDTTypeInfo:
		for _, field := range info.Elements {
			t.Parts = append(t.Parts, TypeOf(field.Type))
			t.Fields = append(t.Fields, field.Name)
		}
	}
	return t
}

func native(id gocql.Type) gocql.TypeInfo { return cqldriver.Native(id) }

// Equal reports whether every Go value has the same encoding in both types.
func (t Type) Equal(o Type) bool { return reflect.DeepEqual(t, o) }

// IsCollection reports whether t is a list, set or map.
func (t Type) IsCollection() bool {
	return t.ID == gocql.TypeList || t.ID == gocql.TypeSet || t.ID == gocql.TypeMap
}

// IsString reports whether gocql sends a string unchanged for t.
func (t Type) IsString() bool {
	return t.ID == gocql.TypeVarchar || t.ID == gocql.TypeText || t.ID == gocql.TypeAscii || t.ID == gocql.TypeBlob
}

// IsVector reports whether t is a vector.
func (t Type) IsVector() bool {
	return strings.HasPrefix(t.Custom, "org.apache.cassandra.db.marshal.VectorType")
}

// HasUserType reports whether t is or contains a user-defined type.
func (t Type) HasUserType() bool { return t.Has(gocql.TypeUDT) }

// Has reports whether t is or contains a type.
func (t Type) Has(id gocql.Type) bool {
	return t.ID == id || slices.ContainsFunc(t.Parts, func(part Type) bool { return part.Has(id) })
}

// HasNullElement reports whether a value is or contains a collection with a null element.
func (t Type) HasNullElement(value []byte) bool {
	parts, _ := t.Split(value)
	for i, part := range parts {
		if part == nil && t.IsCollection() || t.Part(i).HasNullElement(part) {
			return true
		}
	}
	return false
}

// Part returns the type of the i-th result of [Type.Split].
func (t Type) Part(i int) Type { return t.Parts[i%len(t.Parts)] }

const lengthPrefix = 4

// Split returns the elements or fields of an encoded value, with nil for null. The keys and values of a map alternate. ok is
// false if t has no parts or the value is malformed.
func (t Type) Split(value []byte) (parts [][]byte, ok bool) {
	if len(t.Parts) == 0 || len(value) < lengthPrefix {
		return nil, false
	}
	if t.IsCollection() {
		value = value[lengthPrefix:] // the number of elements
	}
	for len(value) >= lengthPrefix {
		size := int(int32(binary.BigEndian.Uint32(value)))
		value = value[lengthPrefix:]
		if size > len(value) {
			return nil, false
		}
		var part []byte
		if size >= 0 {
			part = value[:size:size]
			value = value[size:]
		}
		parts = append(parts, part)
	}
	if len(value) > 0 || t.IsCollection() && len(parts)%len(t.Parts) != 0 || !t.IsCollection() && len(parts) > len(t.Parts) {
		return nil, false
	}
	return parts, true
}

// Join is the inverse of [Type.Split].
func (t Type) Join(parts [][]byte) (value []byte) {
	if t.IsCollection() {
		value = binary.BigEndian.AppendUint32(value, uint32(len(parts)/len(t.Parts)))
	}
	for _, part := range parts {
		size := int32(len(part))
		if part == nil {
			size = -1
		}
		value = binary.BigEndian.AppendUint32(value, uint32(size))
		value = append(value, part...)
	}
	return value
}
