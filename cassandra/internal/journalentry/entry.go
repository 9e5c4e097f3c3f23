// Package journalentry encodes the entries of a journal. Entries are stored, so the format of a version never changes.
//
// In version 1 every number is an unsigned varint:
//
//	entry    = version timestamp count text... count mutation...
//	text     = length bytes
//	mutation = text-index count value...
//	value    = 0 (null) | 1 (unset) | length+2 bytes
package journalentry

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
)

const version = 1

const (
	tagNull = iota
	tagUnset
	tagBytes
)

// Entry is a group of mutations that commit together.
type Entry struct {
	Timestamp int64 // the write timestamp of the first mutation; each further mutation adds 1
	Mutations []Mutation
}

// Mutation is a statement with its values in the encoding of the CQL protocol.
type Mutation struct {
	Text   string
	Values []Value
}

// Value is a bound value. Bytes is nil for null and unset.
type Value struct {
	Bytes []byte
	Unset bool
}

// Last returns the timestamp of the last mutation, which identifies the entry.
func (e Entry) Last() int64 { return e.Timestamp + int64(len(e.Mutations)) - 1 }

// Encode returns the stored form of e.
func (e Entry) Encode() []byte {
	var texts, mutations []byte
	indexes := map[string]int{}
	for _, m := range e.Mutations {
		index, known := indexes[m.Text]
		if !known {
			index = len(indexes)
			indexes[m.Text] = index
			texts = append(appendInt(texts, len(m.Text)), m.Text...)
		}
		mutations = appendInt(appendInt(mutations, index), len(m.Values))
		for _, v := range m.Values {
			switch {
			case v.Unset:
				mutations = append(mutations, tagUnset)
			case v.Bytes == nil:
				mutations = append(mutations, tagNull)
			default:
				mutations = append(appendInt(mutations, tagBytes+len(v.Bytes)), v.Bytes...)
			}
		}
	}
	b := binary.AppendUvarint([]byte{version}, uint64(e.Timestamp))
	b = append(appendInt(b, len(indexes)), texts...)
	return append(appendInt(b, len(e.Mutations)), mutations...)
}

func appendInt(b []byte, n int) []byte { return binary.AppendUvarint(b, uint64(n)) }

// ErrCorrupt is the error of bytes that Encode did not produce.
var ErrCorrupt = errors.New("the entry is corrupt")

// Decode is the inverse of Encode. The values of the result share memory with b.
func Decode(b []byte) (Entry, error) {
	d := decoder{rest: b}
	if v := d.number(math.MaxInt64); v != version && !d.failed {
		return Entry{}, fmt.Errorf("the entry has format version %d, but this process reads version %d; upgrade it", v, version)
	}
	e := Entry{Timestamp: d.number(math.MaxInt64 / 2)}
	texts := make([]string, d.count())
	for i := range texts {
		texts[i] = string(d.bytes(d.count()))
	}
	for range d.count() {
		index := d.number(int64(len(texts)) - 1)
		if d.failed {
			break
		}
		m := Mutation{Text: texts[index], Values: make([]Value, d.count())}
		for i := range m.Values {
			if tag := d.number(math.MaxInt32); tag >= tagBytes {
				m.Values[i].Bytes = d.bytes(tag - tagBytes)
			} else {
				m.Values[i].Unset = tag == tagUnset
			}
		}
		e.Mutations = append(e.Mutations, m)
	}
	if d.failed || len(d.rest) > 0 {
		return Entry{}, ErrCorrupt
	}
	return e, nil
}

// decoder returns zero values after its first failure.
type decoder struct {
	rest   []byte
	failed bool
}

func (d *decoder) number(limit int64) int64 {
	n, size := binary.Uvarint(d.rest)
	if size <= 0 || limit < 0 || n > uint64(limit) {
		*d = decoder{failed: true}
		return 0
	}
	d.rest = d.rest[size:]
	return int64(n)
}

// count reads a number of items. Each takes at least a byte, which bounds allocations by the size of the input.
func (d *decoder) count() int64 { return d.number(int64(len(d.rest))) }

func (d *decoder) bytes(n int64) (b []byte) {
	if n > int64(len(d.rest)) {
		*d = decoder{failed: true}
		return nil
	}
	b, d.rest = d.rest[:n:n], d.rest[n:]
	return b
}
