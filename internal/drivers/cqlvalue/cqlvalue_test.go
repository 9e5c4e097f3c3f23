package cqlvalue

import (
	"bytes"
	"errors"
	"math/big"
	"net"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/scylladb/gocqlx/v2"

	"github.com/tenure-go/tenure/internal/drivers/cqldriver"
	"github.com/tenure-go/tenure/internal/drivers/cqlerror"
)

var (
	text    = native(gocql.TypeVarchar)
	integer = native(gocql.TypeInt)
	bigint  = native(gocql.TypeBigInt)
	uuid    = native(gocql.TypeUUID)
	date    = native(gocql.TypeDate)
	inet    = native(gocql.TypeInet)
)

func setOf(element gocql.TypeInfo) gocql.TypeInfo {
	return gocql.CollectionType{NativeType: cqldriver.Native(gocql.TypeSet), Elem: element}
}

func listOf(element gocql.TypeInfo) gocql.TypeInfo {
	return gocql.CollectionType{NativeType: cqldriver.Native(gocql.TypeList), Elem: element}
}

func mapOf(key, value gocql.TypeInfo) gocql.TypeInfo {
	return gocql.CollectionType{NativeType: cqldriver.Native(gocql.TypeMap), Key: key, Elem: value}
}

func tupleOf(elements ...gocql.TypeInfo) gocql.TypeInfo {
	return gocql.TupleTypeInfo{NativeType: cqldriver.Native(gocql.TypeTuple), Elems: elements}
}

// userType has a text field for each name.
func userType(names ...string) gocql.TypeInfo {
	t := gocql.UDTTypeInfo{NativeType: cqldriver.Native(gocql.TypeUDT)}
	for _, name := range names {
		t.Elements = append(t.Elements, gocql.UDTField{Name: name, Type: text})
	}
	return t
}

// These types implement the interfaces of a driver with its own TypeInfo.
type (
	otherTypeInfo  interface{ Zero() any }
	foreignText    string
	foreignPointer string
	foreignUDT     struct{ A string }
)

func (foreignText) MarshalCQL(otherTypeInfo) ([]byte, error)        { return nil, nil }
func (*foreignPointer) MarshalCQL(otherTypeInfo) ([]byte, error)    { return nil, nil }
func (foreignUDT) MarshalUDT(string, otherTypeInfo) ([]byte, error) { return nil, nil }

// lowerCase encodes itself, so its foreign field does not matter.
type lowerCase struct{ A foreignText }

func (l lowerCase) MarshalCQL(gocql.TypeInfo) ([]byte, error) { return bytes.ToLower([]byte(l.A)), nil }

// raw is an encoded value.
type raw []byte

func (r raw) MarshalCQL(gocql.TypeInfo) ([]byte, error) { return r, nil }

type gocqlxUDT struct {
	gocqlx.UDT
	A string
	B foreignText
}

// bindWithGocqlx returns the value that gocqlx passes to gocql for v.
func bindWithGocqlx(v any) any {
	q := gocqlx.Queryx{Query: new(gocql.Query), Mapper: gocqlx.DefaultMapper}
	return q.Bind(v).Values()[0]
}

type typed struct {
	t gocql.TypeInfo
	v any
}

func TestForeignValuesAreRefused(t *testing.T) {
	secret := foreignText("secret")
	type tagged struct {
		Field *foreignText `cql:"a"`
	}
	for _, c := range []typed{
		{text, secret}, {text, &secret}, {text, foreignPointer("secret")}, {text, new(foreignPointer("secret"))},
		{setOf(text), []foreignText{secret}}, {setOf(text), [2]any{"x", secret}}, {setOf(text), map[foreignText]struct{}{secret: {}}},
		{mapOf(text, text), map[foreignText]string{secret: ""}}, {mapOf(text, setOf(text)), map[string]any{"k": []any{&secret}}},
		{tupleOf(text, text), []any{nil, secret}}, {tupleOf(text), tagged{&secret}},
		{userType("a"), map[string]any{"a": secret}}, {userType("a"), &tagged{&secret}}, {userType("Field"), tagged{&secret}},
		{setOf(userType("A")), []foreignUDT{{"secret"}}}, {userType("a", "b"), bindWithGocqlx(gocqlxUDT{B: secret})},
	} {
		_, err := Encode(c.t, c.v)
		if !errors.Is(err, cqlerror.ErrStatementText) || !strings.Contains(err.Error(), "cassandra/gocqlv2") || strings.Contains(err.Error(), "secret") {
			t.Errorf("%T as %v: %v", c.v, c.t, err)
		}
	}
	for _, c := range []typed{{userType("A"), lowerCase{secret}}, {userType("b"), tagged{&secret}}, {userType("a"), nil}} {
		if _, err := Encode(c.t, c.v); err != nil {
			t.Errorf("%T as %v: %v", c.v, c.t, err)
		}
	}
}

// strictUDT knows the fields a and b. It refuses an empty a, and every field if it is marked as invalid.
type strictUDT struct {
	a       string
	invalid bool
}

func (s strictUDT) MarshalUDT(name string, _ gocql.TypeInfo) ([]byte, error) {
	switch {
	case s.invalid || name == "a" && s.a == "":
		return nil, errors.New("invalid " + name)
	case name != "a" && name != "b":
		return nil, errors.New("unknown field " + name)
	}
	return nil, nil
}

type timeout time.Duration

func TestBlame(t *testing.T) {
	for program, cases := range map[bool][]typed{
		true: {
			{integer, 1.5}, {text, 1}, {uuid, 1}, {inet, 1}, {date, 1}, {native(gocql.TypeFloat), 1.5}, {native(gocql.TypeTimestamp), "2020-01-01"},
			{native(gocql.TypeCustom), []float32{1}}, {setOf(text), "x"}, {setOf(text), []int{1}}, {mapOf(text, integer), map[string]bool{"": true}},
			{userType("a"), map[string]string{}}, {userType("a"), map[string]any{"a": 1}}, {tupleOf(text), struct{}{}}, {text, gocql.NamedValue("a", "")},
			{setOf(userType("a", "added")), []*strictUDT{{a: "x"}}}, {userType("renamed"), bindWithGocqlx(gocqlxUDT{})},
		},
		false: {
			{integer, "x into y"}, {integer, int64(1) << 40}, {bigint, " "}, {native(gocql.TypeSmallInt), "x"}, {native(gocql.TypeTinyInt), "300"},
			{native(gocql.TypeVarint), "x"}, {uuid, "x"}, {uuid, []byte{1}}, {inet, "x into y"}, {date, "x"}, {native(gocql.TypeDuration), "x"},
			{setOf(integer), []string{"x"}}, {tupleOf(text), []string{}}, {tupleOf(text), []any{}}, {setOf(userType("a")), []any{nil}},
			{userType("a", "b"), strictUDT{}}, {userType("a", "b"), strictUDT{invalid: true}},
		},
	} {
		for _, c := range cases {
			if _, err := Encode(c.t, c.v); !errors.Is(err, cqlerror.ErrStatement) || errors.Is(err, cqlerror.ErrStatementText) != program {
				t.Errorf("%#v as %v: %v, want cqlerror.ErrStatementText: %v", c.v, c.t, err, program)
			}
		}
	}
}

// gocql gives these values the wrong bytes, and the fork the right ones.
func TestWrongEncodingsAreRefused(t *testing.T) {
	durations := setOf(native(gocql.TypeDuration))
	for _, c := range []struct{ value, same typed }{
		{typed{bigint, big.NewInt(5)}, typed{bigint, 5}},
		{typed{durations, []timeout{5}}, typed{durations, []time.Duration{5}}},
	} {
		want, err := Encode(c.same.t, c.same.v)
		if err != nil {
			t.Fatal(err)
		}
		plain, _ := gocql.Marshal(c.value.t, c.value.v)
		_, err = Encode(c.value.t, c.value.v)
		if wrong := !bytes.Equal(plain, want); errors.Is(err, cqlerror.ErrStatementText) != wrong {
			t.Errorf("%#v is encoded as %x, and should be %x: %v", c.value.v, plain, want, err)
		}
	}
}

func TestForkMessagesBlameTheProgramOnlyForAType(t *testing.T) {
	for message, program := range map[string]bool{
		"marshal error: failed to marshal int: unsupported value type (float64)(1.5)":                           true,
		"marshal error: failed to marshal uuid: timeuuid value type (int)(1)":                                   true,
		"marshal error: failed to marshal int: value 1099511627776 out of range":                                false,
		"marshal error: failed to marshal int: can not marshal (string)(x into y)":                              false,
		"marshal error: failed to marshal inet: invalid IP string failed to marshal a: unsupported value type ": false,
	} {
		if got := errors.Is(Blame(errors.New(message)), cqlerror.ErrStatementText); got != program {
			t.Errorf("%s: the program is blamed: %v", message, got)
		}
	}
}

func TestNestedGocqlxStructNeedsTags(t *testing.T) {
	type tagged struct {
		gocqlx.UDT
		A string `cql:"a"`
	}
	column := mapOf(text, userType("a"))
	if _, err := Encode(column, bindWithGocqlx(map[string]gocqlxUDT{"k": {A: "value"}})); !errors.Is(err, cqlerror.ErrStatementText) {
		t.Errorf("a struct without tags: %v", err)
	}
	if encoded, err := Encode(column, bindWithGocqlx(map[string]tagged{"k": {A: "value"}})); !bytes.Contains(encoded, []byte("value")) {
		t.Errorf("a struct with tags: %x, %v", encoded, err)
	}
}

func TestChangedGocqlxWrapperIsRefused(t *testing.T) {
	column := userType("a").(gocql.UDTTypeInfo)
	for _, later := range []any{struct{ fields map[string]reflect.Value }{}, struct{ field []reflect.Value }{}, map[string]reflect.Value{}} {
		if err := walkGocqlx(column, reflect.ValueOf(later), checkType); err == nil || !strings.Contains(err.Error(), "cql tags") {
			t.Errorf("a %T: %v", later, err)
		}
	}
	type remedy struct {
		A string `cql:"a"`
	}
	for _, v := range []any{gocqlxUDT{A: "value"}, remedy{A: "value"}} {
		if encoded, err := Encode(column, bindWithGocqlx(v)); !bytes.Contains(encoded, []byte("value")) {
			t.Errorf("a %T: %x, %v", v, encoded, err)
		}
	}
}

func TestEveryVersionOfGocqlxIsRecognized(t *testing.T) {
	if !isGocqlx("github.com/scylladb/gocqlx/v2") || !isGocqlx("github.com/scylladb/gocqlx/v3") || isGocqlx("example.com/gocqlx/v3") {
		t.Error("only the versions of gocqlx must match")
	}
}

const id = "5132b130-ae79-11e4-ab27-0800200c9a66"

func TestConvert(t *testing.T) {
	fields := map[string]any{"a": "1", "b": "2"}
	for _, c := range []struct{ from, want typed }{ // want.v is nil if the conversion must fail
		{typed{integer, -1}, typed{bigint, -1}},
		{typed{native(gocql.TypeVarint), -1}, typed{bigint, -1}},
		{typed{bigint, int64(1) << 40}, typed{integer, nil}},
		{typed{integer, 1}, typed{native(gocql.TypeFloat), nil}},
		{typed{integer, 1}, typed{setOf(integer), nil}},
		{typed{text, id}, typed{uuid, id}},
		{typed{uuid, id}, typed{text, id}},
		{typed{text, "sixteen letters!"}, typed{uuid, nil}},
		{typed{mapOf(integer, text), map[int]string{1: ""}}, typed{mapOf(bigint, text), map[int]string{1: ""}}},
		{typed{setOf(integer), []int{}}, typed{setOf(bigint), []int{}}},
		{typed{userType("a", "b"), fields}, typed{userType("b", "c", "a"), fields}},
		{typed{userType("a", "b"), fields}, typed{userType("a", "renamed"), map[string]any{"a": "1", "renamed": "2"}}},
		{typed{userType("a", "b"), fields}, typed{userType("b"), nil}},
	} {
		old, _ := Encode(c.from.t, c.from.v)
		want, _ := Encode(c.want.t, c.want.v)
		got, err := Convert(TypeOf(c.from.t), TypeOf(c.want.t), old)
		if !bytes.Equal(got, want) || (err != nil) != (c.want.v == nil) {
			t.Errorf("%v to %v: %x, %v", c.from, c.want, got, err)
		}
	}
}

func TestCompareKey(t *testing.T) {
	parsed, _ := gocql.ParseUUID(id)
	noon := time.Date(2020, 1, 1, 12, 0, 0, 0, time.UTC)
	compare := func(v any, types ...gocql.TypeInfo) Comparable {
		return CompareKey([]any{v}, [][]gocql.TypeInfo{types})
	}
	for _, c := range []struct {
		t     gocql.TypeInfo
		equal []any
		other any
	}{
		{uuid, []any{id, strings.ToUpper(id), strings.ReplaceAll(id, "-", ""), parsed, &parsed, parsed[:], [16]byte(parsed)}, gocql.UUID{}},
		{native(gocql.TypeVarint), []any{70, uint8(70), "070", "+70", big.NewInt(70)}, 7},
		{inet, []any{"10.0.0.1", "::ffff:a00:1", net.IPv4(10, 0, 0, 1)}, "10.0.0.2"},
		{date, []any{noon, noon.Add(time.Hour), "2020-01-01"}, "2020-01-02"},
		{native(gocql.TypeTimestamp), []any{noon, noon.Add(time.Microsecond), noon.In(time.FixedZone("", 3600))}, noon.AddDate(0, 0, 1)},
		{text, []any{"a", []byte("a"), new("a"), lowerCase{"A"}}, "A"},
		{setOf(integer), []any{[]int{1, 2}, []int{2, 1, 2}}, []int{1}},
		{listOf(setOf(integer)), []any{[][]int{{1, 2}}, [][]int{{2, 1}}}, [][]int{{1}}},
		{setOf(setOf(integer)), []any{[][]int{{1, 3}, {2}}, [][]int{{2}, {3, 1}, {1, 3}}}, [][]int{{1}}},
	} {
		first := c.equal[0]
		for _, v := range c.equal {
			if compare(v, c.t) != compare(first, c.t) {
				t.Errorf("%#v and %#v differ as %v", v, first, c.t)
			}
			if compare(v).Loose != compare(first).Loose {
				t.Errorf("%#v and %#v are certain to differ in an unknown type", v, first)
			}
		}
		if compare(c.other, c.t).Loose == compare(first, c.t).Loose || compare(c.other).Loose == compare(first).Loose {
			t.Errorf("%#v and %#v may be equal", c.other, first)
		}
	}
	decimal := native(gocql.TypeDecimal)
	for name, pair := range map[string][2]Comparable{
		"unknown type":  {compare(id), compare(strings.ToUpper(id))},
		"text":          {compare(id, text), compare(strings.ToUpper(id), text)},
		"uuid and text": {compare(id, uuid, text), compare(strings.ToUpper(id), uuid, text)},
		"1.0 and 1.00":  {compare(raw{0, 0, 0, 1, 10}, decimal), compare(raw{0, 0, 0, 2, 100}, decimal)},
	} {
		if pair[0].Exact == pair[1].Exact || pair[0].Loose != pair[1].Loose {
			t.Errorf("%s: %q, want only Loose to match", name, pair)
		}
	}
}
