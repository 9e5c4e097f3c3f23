package sink_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/sink"
)

// spoil changes all that a callback may change in a record.
func spoil(r *kgo.Record) {
	clear(r.Headers)
	*r = kgo.Record{Topic: "other", Partition: 9, Offset: r.Offset + 1000, LeaderEpoch: 77}
}

// originals checks that each callback gets a record as it was sent.
type originals struct {
	t    *testing.T
	sent []*kgo.Record
}

func (w *world) sendWithHeaders(n int) originals {
	var records []*kgo.Record
	for i := range n {
		headers := []kgo.RecordHeader{{Key: "number", Value: fmt.Append(nil, i)}}
		records = append(records, &kgo.Record{Topic: topic, Key: fmt.Append(nil, "a", i%7), Value: fmt.Append(nil, i+1), Headers: headers})
	}
	w.send(records...)
	return originals{w.t, records}
}

func (o originals) check(callback string, r *kgo.Record) {
	if r.Topic != topic || r.Offset >= int64(len(o.sent)) || !bytes.Equal(r.Value, o.sent[r.Offset].Value) || r.Headers[0].Key != "number" {
		o.t.Errorf("%s gets a changed record: %+v", callback, r)
		panic(sink.ErrRetry) // With wrong offsets, the sink could loop without a wait, which would stop the virtual time.
	}
}

// OnTrouble changes the record of each RecordError.
func (o originals) OnTrouble(e ownership.TroubleEvent) {
	if failed, ok := errors.AsType[*sink.RecordError](e.Err); ok {
		o.check("OnTrouble", failed.Record)
		spoil(failed.Record)
	}
}

// The value of one record is refused, and Apply fails on another with an error that gets three attempts. So both are in several
// calls, as are their neighbours.
func TestCallbacksMayChangeTheirRecords(t *testing.T) {
	const records, refused, doubtful = 200, 120, 150
	test := func(w *world, run func(sink.Config, sink.Apply)) {
		o := w.sendWithHeaders(records)
		var rejections atomic.Int32
		cfg := w.cfg
		cfg.Reject = func(r *kgo.Record, _ error) ([]cassandra.Statement, error) {
			o.check("Reject", r)
			rejections.Add(1)
			spoil(r)
			return nil, nil
		}
		if w.keyed {
			cfg.Key = func(r *kgo.Record) []any {
				o.check("Key", r)
				defer spoil(r)
				return w.cfg.Key(r)
			}
		}
		cfg.Kafka.Owner = "a"
		cfg.Kafka.Hooks = ownership.Hooks{o}
		run(cfg, func(r *kgo.Record) ([]cassandra.Statement, error) {
			o.check("Apply", r)
			defer spoil(r)
			var amount any = amountOf(r)
			switch r.Offset {
			case refused:
				amount = int64(1) << 40
			case doubtful:
				return nil, io.ErrUnexpectedEOF
			}
			return []cassandra.Statement{cassandra.CQL(insertEntry, w.place(r), entryOf(r), amount)}, nil
		})
		for _, r := range o.sent {
			if r.Offset != refused && r.Offset != doubtful {
				w.sent[w.place(r)+" "+entryOf(r)] = amountOf(r)
			}
		}
		w.settled()
		if w.offset(0) != records || rejections.Load() != 2 {
			w.t.Errorf("the offset is %d, after %d rejections", w.offset(0), rejections.Load())
		}
	}
	t.Run("RunStateful", func(t *testing.T) {
		layouts(t, func(w *world) {
			test(w, func(cfg sink.Config, apply sink.Apply) {
				w.background(func(ctx context.Context) error { return sink.RunStateful(ctx, cfg, applying(apply)) })
			})
		})
	})
	t.Run("Run", func(t *testing.T) {
		layouts(t, func(w *world) {
			test(w, func(cfg sink.Config, apply sink.Apply) {
				w.background(func(ctx context.Context) error { return sink.Run(ctx, cfg, apply) })
			})
		})
	})
}

// background runs a sink until the test ends.
func (w *world) background(run func(context.Context) error) {
	ctx, stop := context.WithCancel(w.ctx())
	var running sync.WaitGroup
	running.Go(func() {
		if err := run(ctx); err != nil {
			w.t.Error(err)
		}
	})
	w.t.Cleanup(func() {
		stop()
		running.Wait()
	})
}

// A rejection makes the sink call Load again.
func TestLoadMayChangeItsKey(t *testing.T) {
	layouts(t, func(w *world) {
		w.pay(3)
		w.send(&kgo.Record{Topic: topic, Key: []byte("a0"), Value: []byte("poison")})
		w.pay(3)
		load := w.poisoned(func(*kgo.Record) ([]cassandra.Statement, error) { return nil, sink.ErrBadRecord })
		w.run("a", func(ctx context.Context, s *sink.State) (sink.Apply, error) {
			defer func() { s.Key[0] = "other" }()
			return load(ctx, s)
		}, skipRejected)
		w.settled()
	})
}

// offsetChanger is a kgo hook.
type offsetChanger struct{}

func (offsetChanger) OnFetchRecordBuffered(r *kgo.Record) { r.Offset += 1000 }

func TestFetchHookCannotMoveThePosition(t *testing.T) {
	layouts(t, func(w *world) {
		w.sendNumbered(6)
		var calls atomic.Int32
		x := w.run("a", applying(func(*kgo.Record) ([]cassandra.Statement, error) {
			if calls.Add(1) > 3 {
				return nil, sink.ErrRetry
			}
			return nil, nil
		}), func(cfg *sink.Config) {
			cfg.Client = append(cfg.Client, kgo.WithHooks(offsetChanger{}))
			if w.keyed {
				cfg.Key = func(*kgo.Record) []any { return []any{"one key"} }
			}
		})
		w.until("the fourth record has failed", func() bool { return x.reported(sink.ErrRetry) > 0 })
		if got := w.offset(0); got != 3 {
			w.t.Errorf("the offset is %d, want 3", got)
		}
	})
}

// recordPool is a kgo.PoolRecords that clears what it gets back.
type recordPool struct{}

func (recordPool) GetRecords(n int) []kgo.Record { return make([]kgo.Record, n) }

func (recordPool) PutRecords(records []kgo.Record) { clear(records) }

func TestApplyMayRecycleItsRecord(t *testing.T) {
	inWorld(t, false, func(w *world) {
		w.run("a", func(ctx context.Context, s *sink.State) (sink.Apply, error) {
			apply, err := w.load(ctx, s)
			return func(r *kgo.Record) ([]cassandra.Statement, error) {
				defer r.Recycle()
				return apply(r)
			}, err
		}, w.neverReject, func(cfg *sink.Config) { cfg.Client = append(cfg.Client, kgo.WithPools(recordPool{})) })
		for range 3 { // The first fetch after a start is always copied.
			w.pay(200)
			w.settled()
		}
	})
}
