package fetch

import (
	"errors"
	"reflect"
	"runtime"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/fencing/flow"
)

func TestMeterRefusesBatchesAboveItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cl, err := kgo.NewClient(kgo.Dialer(new(kfake.VirtualNetwork).DialContext))
		if err != nil {
			t.Fatal(err)
		}
		defer cl.Close()
		m := newMeter(1<<20, cl, flow.NewWindow(time.Second, 0))
		m.OnNewClient(cl)
		decodeResponse := func(broker int32) (batches int) {
			from := kgo.BrokerMetadata{NodeID: broker}
			m.OnBrokerRead(from, kmsg.Fetch.Int16(), 10_000, 0, 0, nil)
			for ; batches < 10; batches++ {
				if _, err := m.Decompress(nil, kgo.CodecNone); errors.Is(err, errFetchLimit) {
					break
				}
				m.OnFetchBatchRead(from, "work", 0, kgo.FetchBatchMetrics{NumRecords: 1, CompressionType: 4, CompressedBytes: 1000, UncompressedBytes: 300_000})
			}
			return batches
		}
		if got := [2]int{decodeResponse(1), decodeResponse(2)}; got != [2]int{4, 1} {
			t.Errorf("decoded %v batches, want 4 up to the limit, and 1 of the next broker", got)
		}
	})
}

func TestCopiesEqualTheirRecords(t *testing.T) {
	records := func() []*kgo.Record {
		return []*kgo.Record{
			{Offset: 1, Key: []byte{}, Value: nil},
			{Offset: 2, Key: []byte("k"), Value: []byte("v"), Headers: []kgo.RecordHeader{{Key: "null"}, {Key: "h", Value: []byte("x")}}},
		}
	}
	copies := copyRecords(records(), false)
	_ = append(copies[1].Key, '!') // it must not reach the value
	if !reflect.DeepEqual(copies, records()) {
		t.Errorf("got %+v and %+v", copies[0], copies[1])
	}
}

func TestTruncateKeepsWhatCannotBeFetchedAgain(t *testing.T) {
	b := newRecordBuffer(kgo.EpochOffset{})
	for _, offset := range []int64{0, 10, 11} {
		b.put(newSegment([]*kgo.Record{{Offset: offset, LeaderEpoch: 3}}, offset == 10, false))
	}
	if at, dropped := b.truncate(0); !dropped || at != (kgo.EpochOffset{Epoch: 3, Offset: 11}) || b.records != 2 {
		t.Errorf("resumes at %+v with %d records, want offset 11 of epoch 3, after the gap", at, b.records)
	}
}

func TestSegmentReleasesTheResponse(t *testing.T) {
	const size = 1 << 20
	f := &Fetcher{meter: &meter{responses: map[int32]*fetchResponse{0: {size: size}}}}
	f.budget.share.Store(size / 2)
	response := make([]byte, size)
	copy(response, "kvh")
	alive := weak.Make(&response[0])
	record := &kgo.Record{Key: response[:1], Value: response[1:2], Headers: []kgo.RecordHeader{{Value: response[2:3]}}}
	segments := f.isolate(newSegment([]*kgo.Record{record}, false, false), false)
	runtime.GC()
	if alive.Value() != nil {
		t.Error("the response is still alive")
	}
	if r := segments[0].records[0]; string(r.Key)+string(r.Value)+string(r.Headers[0].Value) != "kvh" {
		t.Errorf("the record has become %+v", r)
	}
}
