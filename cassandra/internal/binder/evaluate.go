package binder

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/internal/cqlcheck"
	"github.com/tenure-go/tenure/internal/drivers/cqlvalue"
)

var (
	textType  = cqlvalue.Type{ID: gocql.TypeVarchar}
	blobType  = cqlvalue.Type{ID: gocql.TypeBlob}
	floatType = cqlvalue.Type{ID: gocql.TypeFloat}
)

// evaluate returns the encoding of a term, or nil for null. The result is only checked and never sent, so for most scalar
// types only its length is right. The coordinator refuses an invalid term, whatever evaluate returns for it.
func (b Bound) evaluate(term cqlcheck.Term, t cqlvalue.Type) []byte {
	compound := len(t.Parts) > 0 || t.IsVector()
	switch {
	case term.Marker >= len(b.Values):
		return nil
	case term.Marker >= 0:
		return b.Values[term.Marker].Bytes
	case term.Form == cqlcheck.Cast, term.Form == cqlcheck.Tuple && len(term.Elements) == 1 && t.ID != gocql.TypeTuple:
		return b.evaluate(term.Elements[0], t)
	case term.Form == cqlcheck.Call && len(term.Elements) == 1:
		return b.evaluateCall(term, t)
	case term.Form == cqlcheck.Operation && (compound || t.IsString()):
		var joined []byte // a concatenation, or a collection with its own column as the other operand
		for _, operand := range term.Elements {
			joined = append(joined, b.evaluate(operand, t)...)
		}
		return joined
	case term.Form == cqlcheck.Atom && (term.Text == "" || strings.EqualFold(term.Text, "null")):
		return nil
	case !compound:
		return evaluateScalar(term.Unquoted(), t)
	case term.Form != cqlcheck.Atom:
		return b.evaluateParts(term.Elements, t)
	case term.Unquoted() != term.Text: // JSON may give a compound value as a string
		return b.evaluate(parseJSON([]byte(term.Unquoted())), t)
	}
	return nil
}

func (b Bound) evaluateCall(call cqlcheck.Term, t cqlvalue.Type) []byte {
	argument := call.Elements[0]
	switch name := strings.TrimPrefix(strings.ReplaceAll(call.Name, "_", ""), "system."); {
	case name == "fromjson":
		return b.evaluate(parseJSON(b.evaluate(argument, textType)), t)
	case strings.HasPrefix(name, "blobas"):
		return b.evaluate(argument, blobType)
	case strings.HasSuffix(name, "asblob"):
		return b.evaluate(argument, textType)
	}
	return evaluateScalar("", t)
}

func (b Bound) evaluateParts(elements []cqlcheck.Term, t cqlvalue.Type) []byte {
	var parts [][]byte
	switch {
	case t.IsVector():
		for _, element := range elements {
			parts = append(parts, b.evaluate(element, floatType))
		}
		return slices.Concat(parts...)
	case t.ID == gocql.TypeUDT:
		parts = make([][]byte, len(t.Parts))
		for i := 0; i+1 < len(elements); i += 2 {
			if at := slices.Index(t.Fields, identifier(elements[i].Unquoted())); at >= 0 {
				parts[at] = b.evaluate(elements[i+1], t.Parts[at])
			}
		}
	default:
		for i, element := range elements {
			parts = append(parts, b.evaluate(element, t.Part(i)))
		}
	}
	return t.Join(parts)
}

var scalarSizes = map[gocql.Type]int{
	gocql.TypeBoolean: 1, gocql.TypeTinyInt: 1, gocql.TypeSmallInt: 2, gocql.TypeInt: 4, gocql.TypeDate: 4, gocql.TypeInet: 4,
	gocql.TypeBigInt: 8, gocql.TypeDouble: 8, gocql.TypeTime: 8, gocql.TypeTimestamp: 8, gocql.TypeUUID: 16, gocql.TypeTimeUUID: 16,
	gocql.TypeDecimal: 4, // the scale, which precedes the digits
}

// nowLiteral is the timestamp literal for the coordinator's current time. evaluate returns its three letters, which hasNow can
// tell from the eight bytes of any other timestamp.
const nowLiteral = "now"

func evaluateScalar(text string, t cqlvalue.Type) []byte {
	size := scalarSizes[t.ID]
	switch {
	case t.ID == gocql.TypeTimestamp && strings.EqualFold(text, nowLiteral):
		return []byte(nowLiteral)
	case t.ID == gocql.TypeBlob:
		decoded, _ := hex.DecodeString(strings.TrimPrefix(strings.ToLower(text), "0x"))
		return decoded
	case t.IsString():
		return []byte(text)
	case t.ID == gocql.TypeFloat:
		f, err := strconv.ParseFloat(text, 32)
		if errors.Is(err, strconv.ErrSyntax) {
			f = 1 // the result of an expression is assumed to be valid
		}
		return binary.BigEndian.AppendUint32(nil, math.Float32bits(float32(f)))
	case t.ID == gocql.TypeInet && strings.Contains(text, ":"):
		size = 16
	case t.ID == gocql.TypeDuration:
		size = len(text) + 2
	case t.ID == gocql.TypeVarint || t.ID == gocql.TypeDecimal:
		digits, _, _ := strings.Cut(strings.ToLower(text), "e")
		if n, ok := new(big.Int).SetString(strings.Replace(digits, ".", "", 1), 10); ok {
			size += n.BitLen()/8 + 1
		}
	}
	return make([]byte, size)
}
