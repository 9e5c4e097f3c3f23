package sink_test

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/sink"
)

// What is sent is in the ledger, once, while workers come and go.
func TestEveryRecordOnce(t *testing.T) {
	layouts(t, func(w *world) {
		w.pay(20)
		a := w.start("a")
		w.settled()
		w.pay(20)
		b := w.start("b")
		w.pay(20)
		w.settled()
		a.end()
		w.pay(20)
		w.settled()
		b.end()
	})
}

// A write of an owner that was put out arrives after another has taken over: it changes
// nothing, and the old owner hears why.
func TestLateWriteIsRefused(t *testing.T) {
	tableLayouts(t, func(w *world) {
		w.pay(10)
		a := w.start("a", func(cfg *sink.Config) { cfg.Table.RequestTimeout = time.Minute }) // it waits for the answer
		w.settled()
		late := w.cql.Inject(cqlfake.Fault{Table: "app.ledger", Kind: cqlfake.KindBatch, Delay: 4 * time.Second})
		w.pay(10)
		w.until("the write is on its way", func() bool { return late.Hits() > 0 })
		// It asks what became of that, and would itself see to it that nothing does.
		w.cql.Inject(cqlfake.Fault{Table: "app.ledger", Kind: cqlfake.KindExecute, Delay: 4 * time.Second, If: func(r cqlfake.Request) bool {
			return strings.HasPrefix(r.Statements[0].Text, "SELECT fence,")
		}})
		w.putOut("a")
		// A long fetch of the idle partition must not delay the takeover of the other one's keys.
		w.start("b", func(cfg *sink.Config) { cfg.Client = append(cfg.Client, kgo.FetchMaxWait(100*time.Millisecond)) })
		w.settled()
		w.until("the old owner hears that it is stale", a.isStale)
	})
}

// Whatever request is lost, or answered with a timeout although it was carried out, each
// payment has its effect once.
func TestUnknownOutcomes(t *testing.T) {
	layouts(t, func(w *world) {
		w.pay(2)
		x := w.start("a")
		w.settled()
		for _, f := range []cqlfake.Fault{
			{Answer: cqlfake.Timeout, Apply: true}, {Answer: cqlfake.Timeout}, {Answer: cqlfake.CloseConnection, Apply: true}, {Delay: 5 * time.Second},
		} {
			f.If, f.Times = cqlfake.Request.Conditional, 2
			hit := w.cql.Inject(f)
			w.pay(2)
			w.until("it has happened", func() bool { return hit.Hits() == 2 })
			w.settled()
		}
		x.end()
		// The same, while it takes over.
		for n := range 3 {
			w.cql.Inject(cqlfake.Fault{If: cqlfake.Request.Conditional, Nth: n + 1, Answer: cqlfake.Timeout, Apply: true})
		}
		w.pay(2)
		w.start("b")
		w.settled()
	})
}

// In every partition, the token is installed before the offset is read. The offset then includes every write that a former
// owner can still make.
func TestTokenBeforeOffset(t *testing.T) {
	tableLayouts(t, func(w *world) {
		var mu sync.Mutex
		installed, read := map[string]bool{}, 0
		w.cql.Observe(func(r cqlfake.Request) {
			if r.Kind == cqlfake.KindPrepare || len(r.Statements) == 0 {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			s := r.Statements[0]
			var key []string
			for _, v := range s.Values {
				if v.Name == "place" || v.Name == "target" || v.Name == "part" {
					key = append(key, string(v.Bytes))
				}
			}
			of := s.Table + strings.Join(key, "/")
			switch {
			case r.Answered && r.Applied && strings.HasPrefix(s.Text, "UPDATE") && strings.Contains(s.Text, "fence=?"):
				installed[of] = true
			case !r.Answered && strings.HasPrefix(s.Text, "SELECT "+"source"):
				if read++; !installed[of] {
					w.t.Errorf("the offset of %s was read before a token was there", of)
				}
			}
		})
		w.pay(5)
		w.start("a")
		w.settled()
		if mu.Lock(); read == 0 {
			w.t.Error("no offset was read")
		}
		mu.Unlock()
	})
}

// The offset that says where to begin follows when all effects before it are there.
func TestOffsetFollowsEffects(t *testing.T) {
	inWorld(t, true, func(w *world) {
		w.pay(3)
		w.start("a")
		w.settled()
		slow := w.cql.Inject(cqlfake.Fault{Table: "app.ledger", Kind: cqlfake.KindBatch, Delay: time.Second, If: func(r cqlfake.Request) bool {
			return slices.ContainsFunc(r.Statements[0].Values, func(v cqlfake.Value) bool { return string(v.Bytes) == "p0 a1" })
		}})
		w.pay(3)
		w.until("the effects of one payment are late", func() bool { return slow.Hits() > 0 })
		time.Sleep(500 * time.Millisecond)
		if got := w.offset(0); got != 3 {
			w.t.Errorf("the offset is %d while the effects of 4 are unknown", got)
		}
		w.settled()
		w.until("the offset is 6", func() bool { return w.offset(0) == 6 })
	})
}

// An operator moves the offset while the sink runs, back and forward: it goes on from
// there, and does not write over it.
func TestOffsetSetByHand(t *testing.T) {
	tableLayouts(t, func(w *world) {
		w.pay(6)
		a := w.start("a")
		w.settled()
		set := "UPDATE app.ledger SET source_offset = ? WHERE place = 'p0' IF source_offset = ?"
		if w.keyed {
			set = "UPDATE app.tenure_offset SET source_offset = ? WHERE target = 'ledger' AND topic = 'payments' AND part = 0 IF source_offset = ?"
		}
		w.exec(set, 3, 6)
		if !w.keyed { // where the offset is kept with the effects, they come again
			for _, r := range w.log[:6] {
				if r.Partition == 0 && r.Offset >= 3 {
					w.sent["p0 balance "+string(r.Key)] += amountOf(r)
				}
			}
		}
		w.pay(3)
		w.settled()
		w.until("the offset is 9", func() bool { return w.offset(0) == 9 })
		a.end()            // or it may have worked on them before it notices
		w.exec(set, 11, 9) // the next two are skipped
		w.send(&kgo.Record{Topic: topic, Value: []byte("100"), Key: []byte("a0")}, &kgo.Record{Topic: topic, Value: []byte("100"), Key: []byte("a0")})
		w.pay(3)
		w.start("b")
		w.settled()
	})
}

// The group's offset follows, for tools that show the lag; and it is where the first start
// begins, when a table has no offset of its own yet.
func TestGroupOffset(t *testing.T) {
	layouts(t, func(w *world) {
		w.send(&kgo.Record{Topic: topic, Value: []byte("100"), Key: []byte("a0")})
		old := kadm.Offsets{}
		old.AddOffset(topic, 0, 1, -1)
		if err := w.admin.CommitAllOffsets(w.ctx(), w.cfg.Kafka.Group, old); err != nil {
			w.t.Fatal(err)
		}
		w.pay(4)
		w.start("a")
		w.settled()
		w.until("the group's offsets follow", func() bool {
			got, err := w.admin.FetchOffsets(w.ctx(), w.cfg.Kafka.Group)
			if err != nil {
				w.t.Fatal(err)
			}
			first, _ := got.Lookup(topic, 0)
			second, _ := got.Lookup(topic, 1)
			return first.At == 5 && second.At == 4
		})
	})
}

// What is written in the stead of a record, and what a panic has left behind in memory, is
// no matter of what comes after it: the state is loaded anew.
func TestRejectedStateIsLoadedAnew(t *testing.T) {
	layouts(t, func(w *world) {
		load := func(ctx context.Context, s *sink.State) (sink.Apply, error) {
			apply, err := w.load(ctx, s)
			return func(r *kgo.Record) ([]cassandra.Statement, error) {
				stmts, err := apply(r) // it changes the balance in memory
				if string(r.Value) == "1000" {
					panic("unreadable")
				}
				return stmts, err
			}, err
		}
		w.run("a", load, func(cfg *sink.Config) {
			cfg.Reject = func(r *kgo.Record, _ error) ([]cassandra.Statement, error) {
				if string(r.Key) == "a1" {
					return nil, nil
				}
				return []cassandra.Statement{cassandra.CQL("UPDATE app.ledger SET amount = ? WHERE place = ? AND entry = ?", 500, w.place(r), "balance a0")}, nil
			}
		})
		w.pay(accounts)
		w.settled()
		poison := &kgo.Record{Topic: topic, Key: []byte("a0"), Value: []byte("1000")}
		w.send(poison, &kgo.Record{Topic: topic, Key: []byte("a1"), Value: []byte("1000")})
		w.sent[w.place(poison)+" balance a0"] = 500
		w.settled()
		w.pay(accounts)
		w.settled()
	})
}

func TestRetriedRecordChangesTheStateOnce(t *testing.T) {
	layouts(t, func(w *world) {
		var failNext atomic.Bool
		load := func(ctx context.Context, s *sink.State) (sink.Apply, error) {
			apply, err := w.load(ctx, s)
			return func(r *kgo.Record) ([]cassandra.Statement, error) {
				stmts, err := apply(r) // It changes the balance in memory.
				if failNext.Swap(false) {
					return nil, io.ErrUnexpectedEOF // It may come from a closed connection, so the sink retries.
				}
				return stmts, err
			}, err
		}
		w.run("a", load, func(cfg *sink.Config) {
			cfg.Reject = func(*kgo.Record, error) ([]cassandra.Statement, error) { return nil, nil }
		})
		failNext.Store(true)
		w.pay(accounts)
		w.settled()
	})
}

// A record whose effects cannot be written stops its partition and no other, or is
// replaced by what Reject says, in the same step.
func TestRejected(t *testing.T) {
	broken := map[string]func(*kgo.Record) ([]cassandra.Statement, error){
		"error": func(*kgo.Record) ([]cassandra.Statement, error) { return nil, errors.New("unreadable") },
		"panic": func(*kgo.Record) ([]cassandra.Statement, error) { panic("unreadable") },
		"statement": func(*kgo.Record) ([]cassandra.Statement, error) {
			return []cassandra.Statement{cassandra.CQL("INSERT INTO app.ledger (place, entry, amount) VALUES (?, ?, ?)", "p0", "x", "no number")}, nil
		},
		"partition": func(*kgo.Record) ([]cassandra.Statement, error) {
			return []cassandra.Statement{cassandra.CQL("INSERT INTO app.ledger (place, entry, amount) VALUES (?, ?, ?)", "elsewhere", "x", 1)}, nil
		},
		"condition": func(*kgo.Record) ([]cassandra.Statement, error) {
			return []cassandra.Statement{cassandra.CQL("UPDATE app.ledger SET amount = ? WHERE place = ? AND entry = ? IF amount = ?", 1, "p0", "x", 7)}, nil
		},
	}
	for name, effects := range broken {
		t.Run(name, func(t *testing.T) {
			inWorld(t, false, func(w *world) {
				poisoned := w.poisoned(effects)
				w.pay(4)
				w.send(&kgo.Record{Topic: topic, Key: []byte("a0"), Value: []byte("poison")})
				x := w.run("a", poisoned)
				if e := hears[*sink.RecordError](x); e.Record.Offset != 4 || e.Record.Partition != 0 {
					t.Errorf("the wrong record: %v", e)
				}
				w.settled()
				x.end()
				w.run("b", poisoned, func(cfg *sink.Config) {
					cfg.Reject = func(r *kgo.Record, err error) ([]cassandra.Statement, error) {
						return []cassandra.Statement{cassandra.CQL("INSERT INTO app.ledger (place, entry, amount) VALUES (?, ?, ?)", w.place(r), "rejected", r.Offset)}, nil
					}
				})
				w.sent["p0 rejected"] = 4
				w.pay(4)
				w.settled()
			})
		})
	}
}

// A run of new keys costs a takeover, a read of the position and a write for each.
func TestRequestsPerNewKey(t *testing.T) {
	inWorld(t, true, func(w *world) {
		w.pay(accounts)
		w.start("a")
		w.settled()
		requests := w.cql.Inject(cqlfake.Fault{Table: "app.ledger", Times: -1, Delay: time.Millisecond, If: func(r cqlfake.Request) bool {
			return !strings.Contains(r.Statements[0].Text, "amount FROM") // the test's own reads
		}})
		r := &kgo.Record{Topic: topic, Key: []byte("new"), Value: []byte("1")}
		w.send(r)
		w.owe(r)
		w.settled()
		if requests.Hits() != 3 {
			w.t.Errorf("%d requests, want 3", requests.Hits())
		}
	})
}
