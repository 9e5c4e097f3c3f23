package sink_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/sink"
)

func limitRejections(cfg *sink.Config) {
	skipRejected(cfg)
	cfg.MaxConsecutiveRejections = 3
}

// An outage that looks like bad data costs three records, however often the partition and the process restart.
func TestRejectionLimitBlocksUntilRepair(t *testing.T) {
	layouts(t, func(w *world) {
		var repaired atomic.Bool
		load := func(ctx context.Context, s *sink.State) (sink.Apply, error) {
			apply, err := w.load(ctx, s)
			return func(r *kgo.Record) ([]cassandra.Statement, error) {
				if r.Offset >= 2 && !repaired.Load() {
					return nil, errors.New("status 503")
				}
				return apply(r)
			}, err
		}
		var records []*kgo.Record
		for i := range 30 {
			records = append(records, &kgo.Record{Topic: topic, Key: fmt.Append(nil, "a", i%7), Value: []byte("1")})
		}
		x := w.run("a", load, limitRejections)
		w.send(records[:4]...)
		w.until("two are rejected", func() bool { return x.reported(sink.ErrRejected) == 2 })
		w.send(records[4:]...)
		for _, want := range []int{3, 0} {
			w.until("it is blocked", func() bool { return x.reported(sink.ErrTooManyRejections) > 2 })
			x.end()
			if n := x.reported(sink.ErrRejected); n != want || w.offset(0) != 5 {
				w.t.Errorf("%d rejections up to offset %d, want %d up to 5", n, w.offset(0), want)
			}
			x = w.run("b", load, limitRejections)
		}
		repaired.Store(true)
		w.owe(slices.Concat(records[:2], records[5:])...)
		w.settled()
	})
}

func TestThreeSuccessesMakeUpForARejection(t *testing.T) {
	layouts(t, func(w *world) {
		sendSeries := func() {
			for i := range 3 {
				w.send(&kgo.Record{Topic: topic, Key: fmt.Append(nil, "a", i), Value: []byte("poison")})
			}
			w.pay(9)
		}
		sendSeries()
		sendSeries()
		x := w.run("a", w.poisoned(func(*kgo.Record) ([]cassandra.Statement, error) { return nil, errors.New("bad") }), limitRejections)
		w.settled()
		sendSeries()
		w.settled()
		if n := x.reported(sink.ErrRejected); n != 9 || x.reported(sink.ErrTooManyRejections) > 0 {
			w.t.Errorf("%d rejections, want 9 and no block", n)
		}
	})
}

// sendNumbered sends n payments to partition 0, and returns them.
func (w *world) sendNumbered(n int) (records []*kgo.Record) {
	for i := range n {
		records = append(records, &kgo.Record{Topic: topic, Key: fmt.Append(nil, "a", i%7), Value: []byte("1")})
	}
	w.send(records...)
	return records
}

func applying(apply sink.Apply) sink.Load {
	return func(context.Context, *sink.State) (sink.Apply, error) { return apply, nil }
}

func TestRejectionLimitHoldsThroughFiltersAndMoves(t *testing.T) {
	layouts(t, func(w *world) {
		faulty := applying(func(r *kgo.Record) ([]cassandra.Statement, error) {
			if r.Offset%5 == 4 {
				return nil, nil
			}
			return nil, errors.New("status 503")
		})
		sent := 0
		for _, want := range []int{11, 1, 1} {
			sent += len(w.sendNumbered(50))
			x := w.run("faulty", faulty, skipRejected)
			w.until("it is blocked", func() bool { return x.reported(sink.ErrTooManyRejections) > 2 })
			x.end()
			if n := x.reported(sink.ErrRejected); n != want {
				w.t.Errorf("%d rejections, want %d", n, want)
			}
			x = w.run("healthy", applying(func(*kgo.Record) ([]cassandra.Statement, error) { return nil, nil }), skipRejected)
			w.until("it has caught up", func() bool { return w.offset(0) == int64(sent) })
			x.end()
		}
	})
}

// The successes before two bad records count, although they are in the same batch.
func TestRepairedReleaseGetsTheFullLimit(t *testing.T) {
	layouts(t, func(w *world) {
		failAt := func(bad func(offset int64) bool) sink.Load {
			return applying(func(r *kgo.Record) ([]cassandra.Statement, error) {
				if bad(r.Offset) {
					return nil, errors.New("bad")
				}
				return nil, nil
			})
		}
		w.sendNumbered(100)
		x := w.run("faulty", failAt(func(int64) bool { return true }), skipRejected)
		w.until("it is blocked", func() bool { return x.reported(sink.ErrTooManyRejections) > 2 })
		x.end()
		w.run("repaired", failAt(func(offset int64) bool { return offset/3 == 20 }), skipRejected)
		w.until("it has caught up", func() bool { return w.offset(0) == 100 })
	})
}

func TestMarkedRecordsAreRejectedWithoutLimit(t *testing.T) {
	layouts(t, func(w *world) {
		w.sendNumbered(20)
		x := w.run("a", applying(func(*kgo.Record) ([]cassandra.Statement, error) {
			return nil, fmt.Errorf("%w: %w", sink.ErrBadRecord, context.DeadlineExceeded)
		}), limitRejections)
		w.until("all are rejected", func() bool { return x.reported(sink.ErrRejected) == 20 })
	})
}

func TestDefaultRejectionLimitIsTen(t *testing.T) {
	layouts(t, func(w *world) {
		var repaired atomic.Bool
		records := w.sendNumbered(200)
		x := w.run("a", func(ctx context.Context, s *sink.State) (sink.Apply, error) {
			apply, err := w.load(ctx, s)
			return func(r *kgo.Record) ([]cassandra.Statement, error) {
				if !repaired.Load() {
					return nil, errors.New("unexpected status 503")
				}
				return apply(r)
			}, err
		}, skipRejected)
		w.until("it is blocked", func() bool { return x.reported(sink.ErrTooManyRejections) > 2 })
		repaired.Store(true)
		w.owe(records[10:]...)
		w.settled()
		if n := x.reported(sink.ErrRejected); n != 10 {
			w.t.Errorf("%d rejections, want 10", n)
		}
	})
}

func TestScatteredBadRecordsDoNotReachTheDefaultLimit(t *testing.T) {
	layouts(t, func(w *world) {
		w.sendNumbered(300)
		x := w.run("a", applying(func(r *kgo.Record) ([]cassandra.Statement, error) {
			if r.Offset%5 == 0 {
				return nil, errors.New("bad")
			}
			return nil, nil
		}), skipRejected)
		w.until("all bad records are rejected", func() bool { return x.reported(sink.ErrRejected) == 60 })
		if x.reported(sink.ErrTooManyRejections) > 0 {
			w.t.Error("the partition was blocked")
		}
	})
}

func TestLargestRejectionLimitMeansNone(t *testing.T) {
	layouts(t, func(w *world) {
		w.sendNumbered(30)
		fail := applying(func(*kgo.Record) ([]cassandra.Statement, error) { return nil, errors.New("bad") })
		x := w.run("a", fail, skipRejected, func(cfg *sink.Config) { cfg.MaxConsecutiveRejections = math.MaxInt })
		w.until("all are rejected", func() bool { return x.reported(sink.ErrRejected) == 30 })
	})
}

// A process that crashes between two rejections of one batch must not forget the first.
func TestEachRejectionIsStoredBeforeTheNext(t *testing.T) {
	inWorld(t, true, func(w *world) {
		load := func(context.Context, *sink.State) (sink.Apply, error) {
			return func(*kgo.Record) ([]cassandra.Statement, error) { return nil, errors.New("status 503") }, nil
		}
		w.send(&kgo.Record{Topic: topic, Key: []byte("a0")}, &kgo.Record{Topic: topic, Key: []byte("a1")})
		x := w.run("a", load, limitRejections, func(cfg *sink.Config) {
			cfg.Reject = func(r *kgo.Record, _ error) ([]cassandra.Statement, error) {
				if stored := w.offset(0); stored != r.Offset {
					w.t.Errorf("record %d is rejected while the stored offset is %d", r.Offset, stored)
				}
				return nil, nil
			}
		})
		w.until("both are rejected", func() bool { return x.reported(sink.ErrRejected) == 2 })
	})
}
