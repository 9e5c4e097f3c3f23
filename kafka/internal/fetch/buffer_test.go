package fetch

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestBatchesSpanFetchesButNotGaps(t *testing.T) {
	b := newRecordBuffer(kgo.EpochOffset{})
	for _, fetch := range [][]int64{{0}, {2, 3}, {4, 6, 7}, {19}, {20}} {
		var records []*kgo.Record
		for _, offset := range fetch {
			records = append(records, &kgo.Record{Offset: offset})
		}
		b.put(newSegment(records, fetch[0] == 19, false))
	}
	b.put(segment{end: kgo.EpochOffset{Offset: 25}})
	var got []string
	for !b.empty() {
		batch := b.take(4, 1<<20)
		var offsets []int64
		for _, r := range batch.Records {
			offsets = append(offsets, r.Offset)
		}
		got = append(got, fmt.Sprint(offsets, batch.Next, batch.Gap))
	}
	if want := []string{"[0 2 3 4] 6 false", "[6 7] 8 false", "[19 20] 25 true"}; !slices.Equal(got, want) || b.records != 0 {
		t.Errorf("got %q, want %q; %d records are left", got, want, b.records)
	}
}

func TestLargeRecordsFillTheBuffer(t *testing.T) {
	var b recordBuffer
	for _, full := range []bool{false, true} {
		b.put(newSegment([]*kgo.Record{{Value: make([]byte, 4000)}, {Value: make([]byte, 4000)}}, false, false))
		if b.aboveHighWater(100, 10_000) != full {
			t.Errorf("%d bytes: want full = %v", b.bytes, full)
		}
	}
	for left := 3; left >= 0; left-- {
		b.take(1, 1<<20)
		if resumes := b.belowLowWater(100, 10_000); resumes != (left <= 1) {
			t.Errorf("%d records left: resumes = %v", left, resumes)
		}
	}
	if b.bytes != 0 {
		t.Errorf("an empty buffer has %d bytes", b.bytes)
	}
}

func TestExtensionStopsAtAGap(t *testing.T) {
	f := new(Fetcher)
	f.budget.share.Store(1 << 20)
	s := f.NewStream(StreamConfig{})
	join := NewJoin([]*Stream{s})
	s.buffer.put(newSegment([]*kgo.Record{{Offset: 7}}, false, false))
	s.buffer.take(1, f.Share())
	s.buffer.put(segment{gap: true, end: kgo.EpochOffset{Offset: 3}})
	s.buffer.put(newSegment([]*kgo.Record{{Offset: 3}}, false, false))
	if n := len(s.Extend(10)) + len(join.Extend(10)); n > 0 {
		t.Errorf("%d records of a truncated log have joined the batch", n)
	}
}
