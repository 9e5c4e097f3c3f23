package sink_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/sink"
)

const accountID = "5132b130-ae79-11e4-ab27-0800200c9a66"

type queryFunc func(ctx context.Context, s *sink.State, cql string) *gocql.Query

func stateQuery(ctx context.Context, s *sink.State, cql string) *gocql.Query {
	return s.Query(ctx, cql, s.Key...)
}

// createTotals creates or replaces the table of countByKey.
func (w *world) createTotals(keyType string) {
	w.exec("DROP TABLE IF EXISTS app.total")
	w.exec("CREATE TABLE app.total (id " + keyType + ", c int, n int, PRIMARY KEY (id, c))")
	w.exec(cassandra.AddColumns("app", "total"))
	w.exec(sink.AddColumns("app", "total"))
}

// countByKey starts a sink that counts the records of each key.
func (w *world) countByKey(query queryFunc, change ...func(*sink.Config)) *worker {
	w.cfg.Key = func(r *kgo.Record) []any { return []any{string(r.Key)} }
	if w.cfg.Table.Table != "" {
		w.cfg.Table.Table = "total"
	} else {
		w.cfg.Journal.Tables = []string{"total"}
	}
	return w.run("a", func(ctx context.Context, s *sink.State) (sink.Apply, error) {
		var n int
		if err := query(ctx, s, "SELECT n FROM app.total WHERE id = ? AND c = 0").Scan(&n); err != nil && !errors.Is(err, gocql.ErrNotFound) {
			return nil, err
		}
		return func(*kgo.Record) ([]cassandra.Statement, error) {
			n++
			return []cassandra.Statement{cassandra.CQL("UPDATE app.total SET n = ? WHERE id = ? AND c = ?", n, s.Key[0], 0)}, nil
		}, nil
	}, change...)
}

// wantTotal sends five records for each key in turn, and checks the total of the first key.
func (w *world) wantTotal(want int, keys ...string) {
	w.t.Helper()
	var records []*kgo.Record
	for _, key := range slices.Repeat(keys, 5) {
		records = append(records, &kgo.Record{Topic: topic, Key: []byte(key)})
	}
	w.send(records...)
	time.Sleep(20 * time.Second)
	var got int
	// The text is new each time, because gocql would keep the key's old type.
	err := w.db.Query(fmt.Sprint("SELECT n FROM app.total WHERE id = ? LIMIT ", 1+records[0].Offset), keys[0]).Scan(&got)
	if err != nil || got != want {
		w.t.Errorf("%q: the total is %d, %v; want %d", keys, got, err, want)
	}
}

func TestEqualKeysHaveOneTotal(t *testing.T) {
	cases := []string{accountID, strings.ToUpper(accountID)}
	for keyType, keys := range map[string][]string{"uuid": cases, "text": cases, "int": {"7", "007"}, "inet": {"::1", "0:0::0001"}} {
		for _, ownSession := range []bool{false, true} {
			t.Run(fmt.Sprint(keyType, "/own session=", ownSession), func(t *testing.T) {
				inWorld(t, true, func(w *world) {
					onlyJournal(&w.cfg)
					w.createTotals(keyType)
					var loads atomic.Int32
					w.countByKey(func(ctx context.Context, s *sink.State, cql string) *gocql.Query {
						loads.Add(1)
						if ownSession {
							return w.db.Query(cql, s.Key...)
						}
						return stateQuery(ctx, s, cql)
					}, w.neverReject)
					if keyType == "text" {
						w.wantTotal(5, keys...)
						return
					}
					w.wantTotal(10, keys...)
					w.wantTotal(15, keys[0])
					w.wantTotal(20, keys[1])
					if !ownSession && loads.Load() != 2 {
						w.t.Errorf("%d calls of Load, want one for each value", loads.Load())
					}
				})
			})
		}
	}
}

func keyedLayouts(t *testing.T, test func(*world)) {
	inLayouts(t, test, keyedLayout, journalByKeyLayout)
}

func TestKeysFollowRecreatedTable(t *testing.T) {
	keyedLayouts(t, func(w *world) {
		w.createTotals("text")
		w.countByKey(stateQuery, w.neverReject)
		w.wantTotal(5, "1", "01")
		w.createTotals("int")
		w.wantTotal(10, "7", "007")
		w.wantTotal(10, "1", "01")
		w.createTotals("bigint")
		w.wantTotal(5, "5000000000")
		w.createTotals("bigint")
		w.wantTotal(5, "5000000000")
		w.createTotals("text")
		w.wantTotal(5, "08", "8")
	})
}

func TestMalformedKeyIsRejected(t *testing.T) {
	keyedLayouts(t, func(w *world) {
		w.createTotals("uuid")
		x := w.countByKey(stateQuery, skipRejected)
		w.wantTotal(5, accountID, "no uuid")
		if n := x.reported(sink.ErrRejected); n != 5 {
			w.t.Errorf("%d records were rejected, want 5", n)
		}
	})
}

func skipRejected(cfg *sink.Config) {
	cfg.Reject = func(*kgo.Record, error) ([]cassandra.Statement, error) { return nil, nil }
}

// With a shared buffer, every state would read and write the rows of the batch's last key.
func TestKeyThatReusesItsBufferBlocks(t *testing.T) {
	keyedLayouts(t, func(w *world) {
		w.createTotals("text")
		w.send(&kgo.Record{Topic: topic, Key: []byte("a")}, &kgo.Record{Topic: topic, Key: []byte("b")})
		buffer := make([]byte, 1)
		x := w.countByKey(stateQuery, w.neverReject, func(cfg *sink.Config) {
			cfg.Key = func(r *kgo.Record) []any {
				copy(buffer, r.Key)
				return []any{buffer}
			}
		})
		w.until("the sink reports the reuse", func() bool {
			x.mu.Lock()
			defer x.mu.Unlock()
			return strings.Contains(fmt.Sprint(x.trouble), "return new slices and pointers")
		})
		for _, key := range []string{"a", "b"} {
			var n int
			if err := w.db.Query("SELECT n FROM app.total WHERE id = ? AND c = 0", key).Scan(&n); n > 1 {
				w.t.Errorf("%s has the total %d, %v", key, n, err)
			}
		}
	})
}
