package sink_test

import (
	"context"
	"errors"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/sink"
)

const insertEntry = "INSERT INTO app.ledger (place, entry, amount) VALUES (?, ?, ?)"

// Each callback calls runtime.Goexit once, as t.FailNow does. The partition restarts and loses nothing.
func TestCallbacksExit(t *testing.T) {
	layouts(t, func(w *world) {
		var exited [5]atomic.Bool
		exitOnce := func(i int) {
			if !exited[i].Swap(true) {
				runtime.Goexit()
			}
		}
		w.pay(3)
		a := w.start("a")
		w.settled()
		a.end()
		must(w.admin.UpdatePartitions(w.ctx(), 3, topic))
		w.pay(6)
		w.run("b", func(ctx context.Context, s *sink.State) (sink.Apply, error) {
			exitOnce(0)
			apply, err := w.load(ctx, s)
			return func(r *kgo.Record) ([]cassandra.Statement, error) { exitOnce(1); return apply(r) }, err
		}, func(cfg *sink.Config) {
			cfg.Accept = func(sink.Change) bool { exitOnce(2); return true }
			cfg.Reject = func(_ *kgo.Record, err error) ([]cassandra.Statement, error) { exitOnce(3); return nil, err }
			if cfg.Key != nil {
				cfg.Key = func(r *kgo.Record) []any { exitOnce(4); return w.cfg.Key(r) }
			} else if cfg.Partition != nil {
				cfg.Partition = func(topic string, p int32) []any { exitOnce(4); return w.cfg.Partition(topic, p) }
			}
		})
		w.settled()
	})
}

// The key of the middle record fails until it is repaired. If the key's last record were written meanwhile, the middle one
// would count as a duplicate.
func TestFailedKeyIsNotOvertaken(t *testing.T) {
	testutil.SkipIfShort(t)
	for name, fail := range map[string]func() []any{
		"outage":      func() []any { panic(sink.ErrRetry) },
		"panic":       func() []any { panic("bad record") },
		"invalid key": func() []any { return []any{""} },
		"wrong type":  func() []any { return []any{1.5} },
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, true, func(w *world) {
				var repaired atomic.Bool
				w.pay(3 * accounts)
				w.start("a", func(cfg *sink.Config) {
					cfg.Key = func(r *kgo.Record) []any {
						if r.Offset == accounts && !repaired.Load() {
							return fail()
						}
						return w.cfg.Key(r)
					}
				})
				w.until("the earlier records are written", func() bool { return len(w.ledger()) >= 4*accounts })
				time.Sleep(time.Minute)
				if got := w.offset(0); got != accounts {
					w.t.Errorf("the offset is %d, want that of the failing record", got)
				}
				repaired.Store(true)
				w.settled()
			})
		})
	}
}

func TestServerErrorsAreNotRejected(t *testing.T) {
	layouts(t, func(w *world) {
		w.pay(3)
		w.start("a", w.neverReject)
		w.settled()
		for _, e := range []cqlfake.Error{
			{Code: gocql.ErrCodeInvalid, Message: "table ledger does not exist"},
			{Code: gocql.ErrCodeInvalid, Message: "unconfigured table ledger"},
			{Code: gocql.ErrCodeInvalid, Message: "Undefined column name amount in table app.ledger"},
			{Code: gocql.ErrCodeUnauthorized, Message: "User app has no MODIFY permission on <table app.ledger>"},
		} {
			for _, times := range []int{1, 20} { // 20 outlasts the retries of both partitions
				f := w.cql.Inject(cqlfake.Fault{Table: "app.ledger", Kind: cqlfake.KindBatch, Err: &e, Times: times})
				w.pay(1)
				w.settled()
				if f.Hits() != times {
					w.t.Errorf("%q was answered %d times, want %d", e.Message, f.Hits(), times)
				}
			}
		}
	})
}

func TestTransientApplyErrorsAreNotRejected(t *testing.T) {
	layouts(t, func(w *world) {
		errs := []error{sink.ErrRetry, context.DeadlineExceeded, gocql.ErrNoConnections, w.db.Query("SELECT * FROM app.missing").Exec(), nil}
		var calls atomic.Int32
		w.send(&kgo.Record{Topic: topic, Key: []byte("a0"), Value: []byte("poison")})
		w.pay(3)
		w.run("a", w.poisoned(func(*kgo.Record) ([]cassandra.Statement, error) { return nil, errs[calls.Add(1)-1] }), w.neverReject)
		w.settled()
	})
}

// rejectsEach sends n bad records between good ones, and checks that each is rejected once.
func (w *world) rejectsEach(n int, load sink.Load) {
	var rejected atomic.Int32
	for i := range n {
		w.pay(1)
		w.send(&kgo.Record{Topic: topic, Key: []byte("a0"), Value: []byte("poison"), Headers: make([]kgo.RecordHeader, i)})
	}
	w.pay(1)
	x := w.run("a", load, func(cfg *sink.Config) {
		cfg.Reject = func(r *kgo.Record, err error) ([]cassandra.Statement, error) {
			if rejected.Add(1); string(r.Value) != "poison" || len(err.Error()) > 2000 || strings.Contains(err.Error(), "Config.Reject") {
				w.t.Errorf("rejected %q: %.3000v", r.Value, err)
			}
			return nil, nil
		}
	})
	w.settled()
	if got := int(rejected.Load()); got != n {
		w.t.Errorf("%d records were rejected, want %d", got, n)
	}
	w.until("each rejection is reported", func() bool { return x.reported(sink.ErrRejected) == n })
}

func TestBadValuesAreRejected(t *testing.T) {
	layouts(t, func(w *world) {
		values := [][]any{{nil, 1}, {"x", "no number"}, {"x", int64(1) << 40}, {"\xff", 1}, {strings.Repeat("x", 70_000), 1}, {strings.Repeat("x", 20<<20), 1}, {"x"}}
		w.rejectsEach(len(values)+1, w.poisoned(func(r *kgo.Record) ([]cassandra.Statement, error) {
			if len(r.Headers) == len(values) {
				runtime.Goexit()
			}
			return []cassandra.Statement{cassandra.CQL(insertEntry, append([]any{w.place(r)}, values[len(r.Headers)]...)...)}, nil
		}))
	})
}

func TestBadKeysAreRejected(t *testing.T) {
	test := func(w *world) {
		keys := [][]any{{""}, {nil}, {"\xff"}, {strings.Repeat("x", 70_000)}}
		w.cfg.Key = func(r *kgo.Record) []any {
			if string(r.Value) == "poison" {
				return keys[len(r.Headers)] // panics for the last record
			}
			return []any{w.place(r)}
		}
		w.rejectsEach(len(keys)+1, w.load)
	}
	inWorld(t, true, test)
	inWorld(t, true, func(w *world) { onlyJournal(&w.cfg); test(w) })
}

func (x *worker) reported(target error) (n int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, err := range x.trouble {
		if errors.Is(err, target) {
			n++
		}
	}
	return n
}

// alsoWriting adds a statement to those of each record. Its only marker is the partition key.
func (w *world) alsoWriting(text string) sink.Load {
	return func(ctx context.Context, s *sink.State) (sink.Apply, error) {
		apply, err := w.load(ctx, s)
		return func(r *kgo.Record) ([]cassandra.Statement, error) {
			stmts, err := apply(r)
			return append(stmts, cassandra.CQL(text, w.place(r))), err
		}, err
	}
}

func TestInvalidTextIsNotRejected(t *testing.T) {
	layouts(t, func(w *world) {
		w.pay(3)
		for _, text := range []string{
			"UPDATE ledger SET amount = 1 WERE place = ?",
			"UPDATE ledger SET select = 1 WHERE place = ? AND entry = 'x'",
			"UPDATE missing SET amount = 1 WHERE place = ? AND entry = 'x'",
			"UPDATE missing.ledger SET amount = 1 WHERE place = ? AND entry = 'x'",
			"UPDATE ledger SET amount = 1 WHERE place = ? AND missing = 'x'",
			"UPDATE ledger SET amount = 1 WHERE place = ?",
			"UPDATE ledger USING TIMESTAMP 1 SET amount = 1 WHERE place = ? AND entry = 'x'",
		} {
			x := w.run("a", w.alsoWriting(text), w.neverReject)
			w.until("it retries "+text, func() bool { return x.reported(ownership.ErrInvalid) > 3 })
			x.end()
		}
		w.start("fixed")
		w.settled()
	})
}

func TestMissingColumnBlocksUntilAdded(t *testing.T) {
	layouts(t, func(w *world) {
		w.pay(3)
		x := w.run("a", w.alsoWriting("UPDATE ledger SET added = null WHERE place = ? AND entry = 'x'"), w.neverReject)
		w.until("it is blocked", func() bool { return x.reported(cassandra.ErrStatementText) > 0 })
		w.exec("ALTER TABLE app.ledger ADD added int")
		w.settled()
	})
}

func TestBadLiteralsAreRejected(t *testing.T) {
	layouts(t, func(w *world) {
		literals := []string{"'x', 'no number'", "'x', 99999999999", "null, 1"}
		w.rejectsEach(len(literals), w.poisoned(func(r *kgo.Record) ([]cassandra.Statement, error) {
			return []cassandra.Statement{cassandra.CQL("INSERT INTO ledger (place, entry, amount) VALUES (?, "+literals[len(r.Headers)]+")", w.place(r))}, nil
		}))
	})
}
