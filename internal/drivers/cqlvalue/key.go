package cqlvalue

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/big"
	"net"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/gocql/gocql"
)

// Sorted returns the same bytes for all encodings of one set or map. The server sorts and deduplicates a bound collection,
// while gocql sends the elements in any order. The server does the same within other collections, but not within tuples and
// user-defined types. The result is for comparison only. Other values are returned unchanged.
func (t Type) Sorted(value []byte) []byte {
	if !t.IsCollection() {
		return value
	}
	parts, ok := t.Split(value)
	if !ok {
		return value
	}
	for i, part := range parts {
		parts[i] = t.Part(i).Sorted(part)
	}
	if t.ID == gocql.TypeList {
		return t.Join(parts)
	}
	entries := slices.Collect(slices.Chunk(parts, len(t.Parts)))
	slices.SortFunc(entries, func(a, b [][]byte) int { return bytes.Compare(a[0], b[0]) })
	entries = slices.CompactFunc(entries, func(a, b [][]byte) bool { return bytes.Equal(a[0], b[0]) })
	return t.Join(slices.Concat(entries...))
}

// Identity returns the same text for two Go values only if they have the same types and contents. It follows pointers, and
// calls no String method, because one need not tell values apart.
func Identity(v any) string { return identity(reflect.ValueOf(v), 0) }

// maxDepth ends the recursion in a value that points to itself.
const maxDepth = 16

func identity(v reflect.Value, depth int) string {
	if !v.IsValid() || depth > maxDepth {
		return "null"
	}
	if a, ok := asAdapted(v); ok {
		return identity(reflect.ValueOf(a.UnwrapCQL()), depth)
	}
	var parts []string
	switch kind := v.Kind(); {
	case kind == reflect.Pointer || kind == reflect.Interface:
		return identity(v.Elem(), depth+1)
	case kind == reflect.String:
		parts = append(parts, v.String())
	case (kind == reflect.Slice || kind == reflect.Map) && v.IsNil():
		return "null"
	case kind == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8:
		parts = append(parts, string(v.Bytes()))
	case v.Type() == reflect.TypeFor[time.Time]() && v.CanInterface():
		parts = append(parts, v.Interface().(time.Time).Format(time.RFC3339Nano))
	case kind == reflect.Slice || kind == reflect.Array && v.Type().Elem().Kind() != reflect.Uint8:
		for i := range v.Len() {
			parts = append(parts, identity(v.Index(i), depth+1))
		}
	case kind == reflect.Array:
		raw := make([]byte, v.Len())
		for i := range raw {
			raw[i] = byte(v.Index(i).Uint())
		}
		parts = append(parts, string(raw))
	case kind == reflect.Map:
		for key, element := range v.Seq2() {
			parts = append(parts, joinTexts("", identity(key, depth+1), identity(element, depth+1)))
		}
		slices.Sort(parts)
	case kind == reflect.Struct:
		for i := range v.NumField() {
			parts = append(parts, identity(v.Field(i), depth+1))
		}
	default:
		parts = append(parts, fmt.Sprintf("%#v", v))
	}
	return joinTexts(v.Type().String(), parts...)
}

// joinTexts concatenates texts without ambiguity.
func joinTexts(first string, rest ...string) string {
	joined := append([]byte(first), 0)
	for _, text := range rest {
		joined = binary.AppendUvarint(joined, uint64(len(text)))
		joined = append(joined, text...)
	}
	return string(joined)
}

// Comparable says how Cassandra compares a key.
type Comparable struct {
	// Keys with the same Exact are equal.
	Exact string
	// Keys with different Loose are different. If only Loose matches, the keys are equal in some column types.
	Loose string
}

// CompareKey describes a key. types lists, for each part, the column types that it is known to be bound to.
func CompareKey(key []any, types [][]gocql.TypeInfo) Comparable {
	var exact, loose []string
	for i, v := range key {
		part := comparePart(v, types[i])
		exact = append(exact, part.Exact)
		loose = append(loose, part.Loose)
	}
	return Comparable{Exact: joinTexts("", exact...), Loose: joinTexts("", loose...)}
}

func comparePart(v any, types []gocql.TypeInfo) (c Comparable) {
	var encodings []string
	for _, info := range types {
		encoded, err := Encode(info, v)
		if err != nil {
			continue
		}
		t := TypeOf(info)
		if len(encodings) == 0 || t.ID == gocql.TypeDate { // a date equates more values than a timestamp
			c.Loose = t.loose(encoded)
		}
		encodings = append(encodings, t.ID.String()+" "+string(t.Sorted(encoded)))
	}
	if len(encodings) == 0 {
		return Comparable{Exact: Identity(v), Loose: guessLoose(reflect.ValueOf(v), nil, 0)}
	}
	slices.Sort(encodings)
	c.Exact = joinTexts("", slices.Compact(encodings)...)
	return c
}

// loose normalizes an encoded value. The result is the same for a UUID, address, date or integer and for its text.
func (t Type) loose(value []byte) string {
	if parts, ok := t.Split(value); ok {
		var texts []string
		for i, part := range parts {
			texts = append(texts, t.Part(i).loose(part))
		}
		if t.ID == gocql.TypeSet || t.ID == gocql.TypeMap {
			slices.Sort(texts)
		}
		return joinTexts("", slices.Compact(texts)...)
	}
	switch t.ID {
	case gocql.TypeTinyInt, gocql.TypeSmallInt, gocql.TypeInt, gocql.TypeBigInt, gocql.TypeVarint:
		var n big.Int
		_ = gocql.Unmarshal(native(gocql.TypeVarint), value, &n) // any bytes are a varint
		return n.String()
	case gocql.TypeDecimal: // 1.0 and 1.00 are equal clustering keys, so only the significant digits count
		const scaleBytes = 4
		unscaled := value[min(scaleBytes, len(value)):]
		return strings.TrimRight(Type{ID: gocql.TypeVarint}.loose(unscaled), "0")
	}
	if t.IsString() {
		if text, ok := looseAs(string(value), gocql.TypeUUID, gocql.TypeInet, gocql.TypeVarint, gocql.TypeDate); ok {
			return text
		}
	}
	return string(value)
}

// looseAs normalizes v as the first of the types that can encode it.
func looseAs(v any, ids ...gocql.Type) (text string, ok bool) {
	defer func() { _ = recover() }() // a user's marshaler may not expect these types
	for _, id := range ids {
		if encoded, err := gocql.Marshal(native(id), v); err == nil {
			return Type{ID: id}.loose(encoded), true
		}
	}
	return "", false
}

// guessLoose is [Type.loose] for a value whose column type is unknown. outer is the adapted value that v is a part of, or nil.
func guessLoose(v reflect.Value, outer adapted, depth int) string {
	if !v.IsValid() || !v.CanInterface() || depth > maxDepth {
		return identity(v, depth)
	}
	if a, ok := asAdapted(v); ok {
		return guessLoose(reflect.ValueOf(a.UnwrapCQL()), a, depth)
	}
	value := v.Interface()
	if ip, ok := value.(net.IP); ok {
		value = ip.String()
	}
	if outer != nil {
		value = outer.WrapCQL(value)
	}
	if text, ok := looseAs(value, gocql.TypeBlob, gocql.TypeUUID, gocql.TypeVarint, gocql.TypeDecimal, gocql.TypeDate); ok {
		return text
	}
	var parts []string
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		return guessLoose(v.Elem(), outer, depth+1)
	case reflect.Struct:
		for i := range v.NumField() {
			parts = append(parts, guessLoose(v.Field(i), outer, depth+1))
		}
	case reflect.Slice, reflect.Array, reflect.Map:
		for key, element := range v.Seq2() {
			text := guessLoose(element, outer, depth+1)
			if v.Kind() == reflect.Map {
				text += guessLoose(key, outer, depth+1)
			}
			parts = append(parts, text)
		}
		slices.Sort(parts) // the column may be a set
	default:
		return identity(v, depth)
	}
	return joinTexts("", slices.Compact(parts)...)
}
