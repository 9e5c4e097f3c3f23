package claimlog

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/tenure-go/tenure/ownership"
)

const (
	topicA = "000102030405060708090a0b0c0d0e0f"
	topicB = "f0f1f2f3f4f5f6f7f8f9fafbfcfdfeff"
)

func sampleRecords() []Record {
	return []Record{
		{Kind: KindClaim, Resource: "payments/3", Attempt: newNonce(), Owner: "web-1#00ff", member: "web-1-a3c5", generation: 7},
		{Kind: KindClaim, Resource: `a "slot" <with> & ümlauts/0`, Attempt: newNonce(), Owner: "o", member: "m"},
		{Kind: KindStatus, Resource: "payments/3", Attempt: newNonce(), Owner: "web-1#00ff", Token: 1_764_000_000_000_001, Held: true},
		{Kind: KindStatus, Resource: "payments/3", Attempt: newNonce(), Owner: "web-1#00ff", Token: maxToken},
		{Kind: kindBase, topic: topicA, Base: 1_764_000_000_000_000, nonce: newNonce()},
		{Kind: kindBase, topic: topicB, Base: MaxBase, nonce: newNonce()},
		{Kind: kindGroup, topic: topicA, group: `a "group" & more`, nonce: newNonce()},
		{Kind: KindAddress, Resource: "payments/3", Owner: "o", Token: 7, Address: "host:80"},
		{Kind: kindMark, nonce: newNonce()},
	}
}

func TestRecordsReadBack(t *testing.T) {
	for _, want := range sampleRecords() {
		if err := want.validate(); err != nil {
			t.Errorf("%+v: %v", want, err)
		}
		key, value := want.encode()
		if got, err := decode(key, value); err != nil || got != want {
			t.Errorf("%s %s\nread as %+v, %v\nwant    %+v", key, value, got, err, want)
		}
	}
}

// What is stored stays: another spelling would be another format.
func TestStoredFormat(t *testing.T) {
	for _, c := range []struct {
		r          Record
		key, value string
	}{
		{Record{Kind: KindClaim, Resource: "payments/3", Attempt: topicA, Owner: "web#1", member: "m", generation: 7}, "claim/payments/3",
			`{"v":1,"slot":"payments/3","attempt":"` + topicA + `","owner":"web#1","member":"m","generation":7}`},
		{Record{Kind: KindStatus, Resource: "payments/3", Attempt: topicA, Owner: "web#1", Token: 9, Held: true}, "note/payments/3",
			`{"v":1,"slot":"payments/3","attempt":"` + topicA + `","owner":"web#1","token":9,"event":"held"}`},
		{Record{Kind: KindStatus, Resource: "payments/3", Attempt: topicA, Owner: "web#1", Token: 9}, "note/payments/3",
			`{"v":1,"slot":"payments/3","attempt":"` + topicA + `","owner":"web#1","token":9,"event":"ended"}`},
		{Record{Kind: kindBase, topic: topicA, Base: 5, nonce: topicB}, "base/5/" + topicB, `{"v":1,"topic":"` + topicA + `","base":5}`},
		{Record{Kind: kindGroup, topic: topicA, group: "g", nonce: topicB}, "group/" + topicB, `{"v":1,"topic":"` + topicA + `","group":"g"}`},
		{Record{Kind: kindMark, nonce: topicB}, "mark", `{"v":1,"nonce":"` + topicB + `"}`},
	} {
		if key, value := c.r.encode(); string(key) != c.key || string(value) != c.value {
			t.Errorf("%+v is written as\n%s %s, want\n%s %s", c.r, key, value, c.key, c.value)
		}
	}
}

func TestForeignAndDamaged(t *testing.T) {
	base := `{"v":1,"topic":"` + topicA + `","base":5}`
	for _, c := range []struct {
		what, key, value string
		want             Kind
	}{
		{"no key", "", base, kindForeign},
		{"another's key", "claims/payments", base, kindForeign},
		{"another's key, newer version", "offsets", `{"v":2}`, kindForeign},
		{"a tombstone", "base/5/" + topicB, "", kindDamaged},
		{"no JSON", "base/5/" + topicB, base + "}", kindDamaged},
		{"a space", "base/5/" + topicB, base + " ", kindDamaged},
		{"another value than the key's", "base/6/" + topicB, base, kindDamaged},
		{"another spelling of the key", "base/05/" + topicB, base, kindDamaged},
		{"no nonce", "base/5", base, kindDamaged},
		{"a short nonce", "base/5/00", base, kindDamaged},
		{"a field too many", "base/5/" + topicB, `{"v":1,"topic":"` + topicA + `","base":5,"x":1}`, kindDamaged},
		{"a field twice", "base/5/" + topicB, `{"v":1,"topic":"` + topicA + `","base":4,"base":5}`, kindDamaged},
		{"another case", "base/5/" + topicB, `{"V":1,"topic":"` + topicA + `","base":5}`, kindDamaged},
		{"version 0", "base/5/" + topicB, `{"v":0,"topic":"` + topicA + `","base":5}`, kindDamaged},
		{"base 0", "base/0/" + topicB, `{"v":1,"topic":"` + topicA + `","base":0}`, kindDamaged},
		{"a negative base", "base/-5/" + topicB, `{"v":1,"topic":"` + topicA + `","base":-5}`, kindDamaged},
		{"a base beyond the limit", "base/4503599627370497/" + topicB, `{"v":1,"topic":"` + topicA + `","base":4503599627370497}`, kindDamaged},
		{"a claim under another slot's key", "claim/a", `{"v":1,"slot":"b","attempt":"` + topicA + `","owner":"o","member":"m","generation":1}`, kindDamaged},
		{"a claim without a member", "claim/a", `{"v":1,"slot":"a","attempt":"` + topicA + `","owner":"o","member":"","generation":1}`, kindDamaged},
		{"an attempt in upper case", "claim/a", `{"v":1,"slot":"a","attempt":"` + strings.ToUpper(topicA) + `","owner":"o","member":"m","generation":1}`, kindDamaged},
		{"a note of a third event", "note/a", `{"v":1,"slot":"a","attempt":"` + topicA + `","owner":"o","token":1,"event":"lost"}`, kindDamaged},
		{"a note of token 0", "note/a", `{"v":1,"slot":"a","attempt":"` + topicA + `","owner":"o","token":0,"event":"held"}`, kindDamaged},
		{"too large", "mark", `{"v":1,"nonce":"` + strings.Repeat("0", maxRecord) + `"}`, kindDamaged},
		{"no UTF-8", "mark", "{\"v\":1,\"nonce\":\"\xff\"}", kindDamaged},
	} {
		if got, err := decode([]byte(c.key), []byte(c.value)); err != nil || got.Kind != c.want {
			t.Errorf("%s: read as kind %d, %v, want kind %d", c.what, got.Kind, err, c.want)
		}
	}
}

func TestNewerFormatIsRefused(t *testing.T) {
	for _, key := range []string{"base/5/" + topicB, "claim/a", "note/a", "group/" + topicB, "mark"} {
		if _, err := decode([]byte(key), []byte(`{"v":2,"more":[1]}`)); !errors.Is(err, ErrNewerFormat) {
			t.Errorf("%s: %v, want errNewerFormat", key, err)
		}
	}
}

func TestCheckNamesEveryFault(t *testing.T) {
	err := Record{Kind: KindClaim, Attempt: "x", generation: -1}.validate()
	for _, want := range []string{"resource is \"\"", "attempt is \"x\"", "owner is \"\"", "member is \"\"", "generation is -1"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v lacks %q", err, want)
		}
	}
	if !errors.Is(err, ownership.ErrInvalid) {
		t.Errorf("%v is not ErrInvalid", err)
	}
}

// FuzzDecode: the decoder does not panic, and what it takes, it writes.
func FuzzDecode(f *testing.F) {
	for _, r := range sampleRecords() {
		key, value := r.encode()
		f.Add(key, value)
	}
	f.Add([]byte("base/5/"+topicB), []byte(`{"v":2}`))
	f.Add([]byte("mark"), []byte(nil))
	f.Fuzz(func(t *testing.T, key, value []byte) {
		r, err := decode(key, value)
		if err != nil || r.Kind <= kindDamaged {
			return
		}
		if err := r.validate(); err != nil {
			t.Fatalf("took what check refuses: %v", err)
		}
		if k, v := r.encode(); !bytes.Equal(k, key) || !bytes.Equal(v, value) {
			t.Fatalf("took %q %q, writes %q %q", key, value, k, v)
		}
	})
}
