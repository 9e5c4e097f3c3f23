package sink_test

import (
	"context"
	"errors"
	"fmt"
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

func TestGoodRecordResetsRejectionLimit(t *testing.T) {
	layouts(t, func(w *world) {
		sendSeries := func() {
			for i := range 3 {
				w.send(&kgo.Record{Topic: topic, Key: fmt.Append(nil, "a", i), Value: []byte("poison")})
			}
			w.pay(1)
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
