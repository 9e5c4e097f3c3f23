package gocqlv2_test

import (
	"bytes"
	"math"
	"math/big"
	"net"
	"regexp"
	"strings"
	"time"

	v2 "github.com/apache/cassandra-gocql-driver/v2"
	"gopkg.in/inf.v0"
)

// column is a CQL type with the Go values to store in it. The first value is not null. Each value is scanned back into its own
// Go type.
type column struct {
	cqlType string
	values  []any
}

var punctuation = regexp.MustCompile(`\W+`)

func (c column) name() string {
	return "v_" + strings.Trim(punctuation.ReplaceAllString(c.cqlType, "_"), "_")
}

// raw is the bytes of a value; nil is null.
type raw []byte

func (r raw) MarshalCQL(v2.TypeInfo) ([]byte, error) { return r, nil }

func (r *raw) UnmarshalCQL(_ v2.TypeInfo, data []byte) error {
	*r = bytes.Clone(data)
	return nil
}

// sealed is stored in another form than its Go value.
type sealed string

func (s sealed) MarshalCQL(info v2.TypeInfo) ([]byte, error) {
	return v2.Marshal(info, "sealed:"+string(s))
}

func (s *sealed) UnmarshalCQL(_ v2.TypeInfo, data []byte) error {
	*s = sealed(bytes.TrimPrefix(data, []byte("sealed:")))
	return nil
}

type item struct {
	ID   v2.UUID  `cql:"id"`
	Name *sealed  `cql:"name"`
	Tags []string `cql:"tags"`
}

// named encodes only the name of an item.
type named struct{ name string }

func (n named) MarshalUDT(field string, info v2.TypeInfo) ([]byte, error) {
	if field != "name" {
		return nil, nil
	}
	return v2.Marshal(info, n.name)
}

func (n *named) UnmarshalUDT(field string, info v2.TypeInfo, data []byte) error {
	if field != "name" {
		return nil
	}
	return v2.Unmarshal(info, data, &n.name)
}

// described stores what a marshaler learns about its column.
type described struct{}

func (described) MarshalCQL(info v2.TypeInfo) ([]byte, error) {
	udt := info.(v2.UDTTypeInfo)
	return v2.Marshal(info, map[string]any{"name": udt.Keyspace + "." + udt.Name + "." + udt.Elements[2].Name})
}

func (*described) UnmarshalCQL(v2.TypeInfo, []byte) error { return nil }

type pair struct {
	ID   v2.UUID
	Text *string
}

type level int

var (
	id      = v2.MustRandomUUID()
	instant = time.Date(2024, 2, 29, 23, 59, 58, 123_456_789, time.FixedZone("", -3600))
	huge    = new(big.Int).Lsh(big.NewInt(-3), 100)
	anItem  = item{ID: id, Name: new(sealed("a")), Tags: []string{"x", "y"}}
	empty   = raw{}
)

var columns = []column{
	{"ascii", []any{"a", ""}},
	{"text", []any{"é世", "", []byte("b"), new("c"), sealed("d"), new(sealed("e"))}},
	{"blob", []any{[]byte{0, 255}, []byte{}, []byte(nil), "a"}},
	{"boolean", []any{true, false, empty}},
	{"tinyint", []any{int8(-128), uint8(200), "7"}},
	{"smallint", []any{int16(-32768), 7}},
	{"int", []any{math.MinInt32, level(3), new(int32(4)), "5", empty}},
	{"bigint", []any{int64(math.MinInt64), uint64(math.MaxUint64), big.NewInt(1), empty}},
	{"varint", []any{huge, 0, int64(-129), uint64(math.MaxUint64)}},
	{"float", []any{float32(1.5), float32(math.Inf(-1))}},
	{"double", []any{math.Pi, math.Copysign(0, -1)}},
	{"decimal", []any{inf.NewDec(-12300, 3), *inf.NewDecBig(huge, -5)}},
	{"timestamp", []any{instant, time.Time{}, int64(-1)}},
	{"date", []any{instant, "1969-12-31", time.Date(1901, 1, 1, 12, 0, 0, 0, time.UTC)}},
	{"time", []any{23*time.Hour + time.Nanosecond, int64(0)}},
	{"duration", []any{v2.Duration{Months: -1, Days: -2, Nanoseconds: -3}, 90 * time.Minute, "1h2m"}},
	{"uuid", []any{id, &id, id.String(), [16]byte(id), id.Bytes(), v2.UUID{}, empty}},
	{"timeuuid", []any{v2.UUIDFromTime(instant), v2.MinTimeUUID(instant)}},
	{"inet", []any{net.IPv4(192, 0, 2, 1), net.ParseIP("2001:db8::1"), "::ffff:192.0.2.2"}},

	{"list<uuid>", []any{[]v2.UUID{id, {}, id}, []v2.UUID{}, []v2.UUID(nil), [1]*v2.UUID{&id}}},
	{"set<text>", []any{[]sealed{"b", "a", "b"}, map[string]struct{}{"x": {}, "": {}}}},
	{"map<uuid, duration>", []any{map[v2.UUID]v2.Duration{id: {Days: 1}, {}: {}}, map[v2.UUID]v2.Duration{}}},
	{"frozen<list<int>>", []any{[]int{2, 1}, []int{}}},
	{"map<text, frozen<list<frozen<set<date>>>>>", []any{map[sealed][][]time.Time{"a": {{instant}, {}}}}},

	{"frozen<tuple<uuid, text>>", []any{[]any{id, sealed("a")}, []any{id, nil}}},
	{"frozen<list<tuple<uuid, text>>>", []any{[]pair{{id, new("a")}, {id, nil}}, [][]any{{id, "b"}}}},

	{"frozen<item>", []any{anItem, &item{}, map[string]any{"id": id}, named{"b"}, described{}}},
	{"item", []any{anItem, named{"b"}}},
	{"map<int, frozen<item>>", []any{map[int]item{1: anItem, 2: {}}, map[int]named{3: {"c"}}}},

	{"vector<float, 3>", []any{[]float32{1, -2.5, 0}, [3]float32{4, 5, 6}, []float32(nil)}},
	{"vector<uuid, 2>", []any{[]v2.UUID{id, {}}}},
	{"vector<text, 2>", []any{[]sealed{"a", sealed(strings.Repeat("long", 100))}}},
	{"vector<label, 1>", []any{[]named{{"a"}}, []map[string]any{{"id": id}}}},
	{"vector<vector<int, 2>, 2>", []any{[][]int{{1, 2}, {3, 4}}}},
	{"frozen<list<vector<double, 1>>>", []any{[][]float64{{1}, {2}}}},
}
