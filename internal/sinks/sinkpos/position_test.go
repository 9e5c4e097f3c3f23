package sinkpos

import (
	"errors"
	"fmt"
	"math"
	"reflect"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/records/blame"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/sqlfence"
)

func parse(t *testing.T, text string, next int64) Position {
	t.Helper()
	p, err := ParseText(text, next)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestReleasedCheckpointAgainstLog(t *testing.T) {
	for name, c := range map[string]struct {
		id                  string
		start, end, rewound int64
		kind                Kind
		next                int64
	}{
		"intact":                {"a", 0, 80, 50, "", 50},
		"read records expired":  {"a", 50, 50, 50, "", 50},
		"expired":               {"a", 51, 80, 51, Expired, 51},
		"recreated":             {"b", 0, 80, 50, Recreated, 0},
		"truncated":             {"a", 0, 49, 50, Truncated, 49},
		"truncated and reset":   {"a", 0, 40, 0, Truncated, 40},
		"truncated and regrown": {"a", 0, 80, 30, Truncated, 30},
		"emptied and regrown":   {"a", 0, 80, 0, Truncated, 0},
	} {
		p, err := ParseJSON(fmt.Sprintf(`{"format":1,"topic_id":"a","next":50,"rewound":%d}`, c.rewound))
		p.seek(p.Next)
		log := observation{source: Source{TopicID: c.id}, start: c.start, end: c.end, common: min(50, c.end), epoch: -1}
		p.note(log)
		got := p.firstChange(log)
		if got == nil {
			got = &Change{Next: p.Next}
		}
		if err != nil || got.Kind != c.kind || got.Next != c.next {
			t.Errorf("%s: %+v, %v; want %q at %d", name, got, err, c.kind, c.next)
		}
	}
}

func TestStoredBlockOutlastsItsCause(t *testing.T) {
	for _, c := range []struct {
		state         string
		start, common int64
		want          string
	}{
		{"", 0, 9, ""},
		{"blocked=truncated diverged=6", 0, 9, "truncated 6;"},
		{"blocked=truncated diverged=6", 0, 8, "truncated 6;"},
		{"blocked=truncated diverged=6", 0, 4, "truncated 4;"},
		{"blocked=truncated diverged=6", 12, 9, "truncated 6;expired 12;"},
		{"blocked=recreated diverged=6", 0, 9, "truncated 6;"},
		{"blocked=expired", 0, 9, "expired 9;"},
		{"blocked=repartitioned partitions=3", 0, 9, "repartitioned 9;"},
		{"blocked=repartitioned partitions=3", 0, 5, "truncated 5;repartitioned 5;"},
	} {
		p := parse(t, "t/0 of 2, topic id a [v2 epochs=0@9 "+c.state+"]", 9)
		log := observation{source: p.Source, start: c.start, end: 20, common: c.common}
		p.note(log)
		var got string
		for change := p.firstChange(log); change != nil; change = p.firstChange(log) {
			got += fmt.Sprintf("%s %d;", change.Kind, change.Next)
			p.accept(*change, 0)
		}
		if got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

// Package integration/upgrade gives these formats to the previous release.
func TestFormats(t *testing.T) {
	for text, json := range map[string]string{
		"t/3 of 12, topic id a [v2 epochs=-1@0,0@4,2@9], cut at 2, cut at 1":  `{"format":1,"topic_id":"a","next":9,"state":"v2 epochs=-1@0,0@4,2@9"}`,
		"t/-4 of 12, topic id a [v2 epochs=0@9 blocked=truncated diverged=0]": `{"format":2,"topic_id":"a","next":9,"state":"v2 epochs=0@9 blocked=truncated diverged=0"}`,
		"t/3 of 12, topic id a [v2 epochs=-1@9 request=A1]":                   `{"format":1,"topic_id":"a","next":9,"state":"v2 epochs=-1@9 request=A1"}`,
		"t/-4 of 12, topic id a [v2 epochs=-1@9 request=A1 outcome=moved]":    `{"format":2,"topic_id":"a","next":9,"state":"v2 epochs=-1@9 request=A1 outcome=moved"}`,
	} {
		p := parse(t, text, 9)
		if p.Text() != text || p.JSON() != json || p.Partition != 3 {
			t.Errorf("%s became partition %d, %s and %s", text, p.Partition, p.Text(), p.JSON())
		}
		p.Source = Source{TopicID: "a"}
		if got, err := ParseJSON(json); err != nil || !reflect.DeepEqual(got, p) {
			t.Errorf("%s: %+v, %v", json, got, err)
		}
	}
	want := Position{Source: Source{"t", 3, 12, "a", []int64{2}}, Next: 9}
	if got := parse(t, "t/3 of 12, topic id a, cut at 2", 9); !reflect.DeepEqual(got, want) {
		t.Errorf("a released position is %+v", got)
	}
}

func TestInvalidPositions(t *testing.T) {
	texts := []string{"", "t/0", "null", `{"format":3}`, `{"format":1,"next":-1}`, "t/0 of 1, topic id a, cut at x"}
	for _, state := range []string{"v3", "v2 epochs=", "v2 epochs=0@5,1@4", "v2 epochs=0@5x", "v2 blocked=other", "v2 diverged=-1", "v2 partitions=x"} {
		texts = append(texts, "t/0 of 1, topic id a ["+state+"]", `{"format":1,"state":"`+state+`"}`)
	}
	for _, text := range texts {
		_, textErr := ParseText(text, 0)
		_, jsonErr := ParseJSON(text)
		if !errors.Is(textErr, ownership.ErrInvalid) || !errors.Is(jsonErr, ownership.ErrInvalid) {
			t.Errorf("%s: %v, %v", text, textErr, jsonErr)
		}
	}
}

func TestPositionFitsIntoSQLCheckpoint(t *testing.T) {
	p := Position{Source: Source{TopicID: strings.Repeat("f", 32)}, Block: Block{Kind: Truncated, Diverged: new(int64(math.MaxInt64))}}
	p.Decision = Decision{Request: strings.Repeat("f", 32), Outcome: sinkctl.OutOfRange}
	p.Rejections = blame.Count{Rejected: math.MaxInt, Thirds: 2, Blocked: true, Recovered: math.MaxInt64}
	for i := range int32(100) {
		p.advance(kgo.EpochOffset{Epoch: math.MaxInt32 - i, Offset: math.MaxInt64})
	}
	if n := len(p.JSON()); n > sqlfence.MaxCheckpoint {
		t.Errorf("%d bytes", n)
	}
}
