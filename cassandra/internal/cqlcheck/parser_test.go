package cqlcheck

import (
	"errors"
	"reflect"
	"testing"

	"github.com/tenure-go/tenure/ownership"
)

func TestParse(t *testing.T) {
	const text = `UPDATE Ks."T""x" USING TTL :ttl SET a = ?, l = [now()] + l, m['--'] = {1: :v}, s -= ks.f(?) WHERE p = ? AND (c, d) = (1, ?) IF exists != 2`
	got, err := Parse("/* x */" + text + "; -- y")
	want := &Statement{
		Text: text, Kind: Update, Keyspace: "ks", Table: `T"x`, TTL: &Term{Text: ":ttl"},
		Assignments: []Assignment{
			{Column: "a", Value: Term{Text: "?", Marker: 1}},
			{Column: "l", Relative: true, Value: Term{Text: "[now()] + l", Marker: -1, Form: Operation, Name: "+", Elements: []Term{
				{Text: "[now()]", Marker: -1, Form: Collection, Elements: []Term{{Text: "now()", Marker: -1, Form: Call, Name: "now"}}},
				{Text: "l", Marker: -1},
			}}},
			{Column: "m", Element: true, Key: &Term{Text: "'--'", Marker: -1}, Value: Term{
				Text: "{1: :v}", Marker: -1, Form: Collection, Elements: []Term{{Text: "1", Marker: -1}, {Text: ":v", Marker: 2}}, nested: []int{2},
			}},
			{Column: "s", Relative: true, Subtracts: true, Value: Term{
				Text: "ks.f(?)", Marker: -1, Form: Call, Name: "ks.f", Elements: []Term{{Text: "?", Marker: 3}}, nested: []int{3},
			}},
		},
		Where: []Relation{
			{Column: "p", Operator: "=", Value: Term{Text: "?", Marker: 4}},
			{Column: "c", Operator: "=", Value: Term{Text: "1", Marker: -1}},
			{Column: "d", Operator: "=", Value: Term{Text: "?", Marker: 5}},
		},
		Conditional: true, If: []Relation{{Column: "exists", Operator: "!=", Value: Term{Text: "2", Marker: -1}}},
		Functions: []string{"now", "ks.f"}, Markers: 6,
	}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v\nwant %+v", got, err, want)
	}
	for i := range text { // no prefix may panic
		if _, err := Parse(text[:i]); err != nil && !errors.Is(err, ownership.ErrInvalid) {
			t.Errorf("%s: %v", text[:i], err)
		}
	}
}

func TestParseLiterals(t *testing.T) {
	for _, v := range []string{
		"-1.5e-3", "-Infinity", "NaN", "0x", "0xCAFE", "1h30m5µs", "P1DT2H", "P0001-02-03T04:05:06", "'a''?'", "$$'/*?$$", "'日本'",
		"5132b130-ae79-11e4-ab27-0800200c9a66", "{}", "[]", "{(true, 1): null}", "(P1D, 1)", "(map<int, text>) {}", "(int) -1 * 2", `{"F": {g: [1]}}`,
	} {
		s, err := Parse("UPDATE t SET v = " + v + " WHERE k = ?")
		if err != nil || s.Assignments[0].Value.Text != v || s.Markers != 1 {
			t.Errorf("%s: %+v, %v", v, s, err)
		}
	}
}
