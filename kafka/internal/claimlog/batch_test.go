package claimlog

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

var errRefusedRecord = errors.New("the record is refused")

// slowBatcher records the keys of each request, and refuses the key "!".
type slowBatcher struct {
	batcher
	mu       sync.Mutex
	requests []string
}

func newSlowBatcher(roundTrip time.Duration) *slowBatcher {
	b := new(slowBatcher)
	b.send = func(records []*kgo.Record) (results kgo.ProduceResults) {
		var keys string
		for _, r := range records {
			keys += string(r.Key)
			results = append(results, kgo.ProduceResult{Record: r, Err: map[string]error{"!": errRefusedRecord}[string(r.Key)]})
		}
		b.mu.Lock()
		b.requests = append(b.requests, keys)
		b.mu.Unlock()
		time.Sleep(roundTrip)
		return results
	}
	return b
}

// start begins an append with one record for each letter, and returns when it waits.
func (b *slowBatcher) start(ctx context.Context, keys string) <-chan error {
	var records []*kgo.Record
	for _, key := range []byte(keys) {
		records = append(records, &kgo.Record{Key: []byte{key}})
	}
	result := make(chan error, 1)
	go func() { result <- b.produce(ctx, records) }()
	synctest.Wait()
	return result
}

func TestAppendsBehindARequestShareTheNextAndKeepTheirResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newSlowBatcher(maxBatchWait / 2)
		leaving, leave := context.WithCancel(t.Context())
		results := []<-chan error{b.start(t.Context(), "a"), b.start(leaving, "b"), b.start(t.Context(), "c!"), b.start(t.Context(), "de")}
		leave()
		results = append(results, b.start(leaving, "f"))
		for i, want := range []error{nil, context.Canceled, errRefusedRecord, nil, context.Canceled} {
			if err := <-results[i]; !errors.Is(err, want) {
				t.Errorf("append %d returned %v, want %v", i, err, want)
			}
		}
		if want := []string{"a", "bc!de"}; !slices.Equal(b.requests, want) {
			t.Errorf("the requests are %q, want %q", b.requests, want)
		}
	})
}

func TestAppendsOverlapOnASlowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newSlowBatcher(time.Second)
		began := time.Now()
		b.start(t.Context(), "a")
		testutil.Must(t, <-b.start(t.Context(), "b"))
		if took := time.Since(began); took != time.Second+maxBatchWait {
			t.Errorf("the second append took %v", took)
		}
	})
}

func TestLoneAppendIsOneRequestWithoutAWait(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c, opts := claimsTopic(t)
		l := openTestLog(t, 0, opts)
		var requests atomic.Int32
		c.ControlKey(kmsg.Produce.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
			requests.Add(1)
			return nil, nil, false
		})
		const appends = 20
		began := time.Now()
		for range appends {
			testutil.Must(t, l.Remove(testContext(t), []string{RequestKey(NewID()), RequestKey(NewID())}))
		}
		if took := time.Since(began); took > 0 || requests.Load() != appends {
			t.Errorf("%d appends took %v and %d requests", appends, took, requests.Load())
		}
	})
}
