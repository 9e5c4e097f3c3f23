package recordcopy

import (
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func batch(n int) (records []*kgo.Record) {
	for i := range n {
		r := &kgo.Record{Topic: "t", Offset: int64(i), Value: []byte("value")}
		for range i % 3 {
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: "key", Value: []byte{byte(i)}})
		}
		records = append(records, r)
	}
	return records
}

func each(copyOf func(*kgo.Record) *kgo.Record) func([]*kgo.Record) []*kgo.Record {
	return func(records []*kgo.Record) (copies []*kgo.Record) {
		for _, r := range records {
			copies = append(copies, copyOf(r))
		}
		return copies
	}
}

func TestChangeOfACopyReachesNoOtherRecord(t *testing.T) {
	const n = 200
	var chunks Chunks
	for name, copyAll := range map[string]func([]*kgo.Record) []*kgo.Record{
		"All":    All,
		"Of":     each(Of),
		"Chunks": each(func(r *kgo.Record) *kgo.Record { return chunks.Of(r, 100) }),
	} {
		originals, want := batch(n), batch(n)
		for i, r := range copyAll(originals) {
			if !reflect.DeepEqual(r, want[i]) {
				t.Fatalf("%s: copy %d is %+v", name, i, r)
			}
			clear(r.Headers)
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: "added"})
			r.Value = r.Value[2:]
			r.Offset = -1
		}
		if !reflect.DeepEqual(originals, want) {
			t.Errorf("%s: the originals have changed", name)
		}
	}
}

func TestBatchTakesThreeAllocations(t *testing.T) {
	records := batch(2000)
	if n := testing.AllocsPerRun(10, func() { All(records) }); n > 3 {
		t.Errorf("%v allocations", n)
	}
}
