package journalentry

import (
	"reflect"
	"strings"
	"testing"
)

const stored = "\x01\xac\x02" + "\x02\x01a\x02bc" + "\x03" + "\x00\x04\x00\x01\x02\x04xy" + "\x01\x00" + "\x00\x00"

func TestVersion1(t *testing.T) {
	want := Entry{300, []Mutation{{"a", []Value{{}, {Unset: true}, {Bytes: []byte{}}, {Bytes: []byte("xy")}}}, {"bc", []Value{}}, {"a", []Value{}}}}
	if got := string(want.Encode()); got != stored {
		t.Errorf("encoded as %q", got)
	}
	if got, err := Decode([]byte(stored)); err != nil || !reflect.DeepEqual(got, want) || got.Last() != 302 {
		t.Errorf("decoded as %v, %v", got, err)
	}
	for n := range len(stored) {
		if _, err := Decode([]byte(stored[:n])); err == nil {
			t.Errorf("the first %d bytes decode", n)
		}
	}
	if _, err := Decode([]byte("\x02" + stored[1:])); err == nil || !strings.Contains(err.Error(), "version 2") {
		t.Errorf("a newer version: %v", err)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte(stored))
	f.Add([]byte("\x01\x00\x00\x01\x00\x00"))
	f.Fuzz(func(t *testing.T, b []byte) {
		e, err := Decode(b)
		if err != nil {
			return
		}
		if again, err := Decode(e.Encode()); err != nil || !reflect.DeepEqual(again, e) {
			t.Errorf("%v became %v, %v", e, again, err)
		}
	})
}
