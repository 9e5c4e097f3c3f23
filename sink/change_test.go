package sink_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/sink"
)

// A source that is not what it was stops its partition, until somebody accepts that. What
// comes thereafter has its effects, once.
func TestChanges(t *testing.T) {
	type change struct {
		kind sink.ChangeKind
		next int64
		do   func(w *world)
	}
	for name, c := range map[string]change{
		"expired": {sink.Expired, 8, func(w *world) {
			w.send(&kgo.Record{Topic: topic, Value: []byte("100")}, &kgo.Record{Topic: topic, Value: []byte("100")})
			w.expire(8)
		}},
		"truncated": {sink.Truncated, 6, func(w *world) {
			w.exec("UPDATE app.ledger SET source_offset = 9 WHERE place = 'p0' IF source_offset = 6")
		}},
		"recreated": {sink.Recreated, 0, func(w *world) {
			if _, err := w.admin.DeleteTopics(w.ctx(), topic); err != nil {
				w.t.Fatal(err)
			}
			if _, err := w.admin.CreateTopics(w.ctx(), 2, 1, nil, topic); err != nil {
				w.t.Fatal(err)
			}
		}},
		"repartitioned": {sink.Repartitioned, 6, func(w *world) {
			if _, err := w.admin.UpdatePartitions(w.ctx(), 3, topic); err != nil {
				w.t.Fatal(err)
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			in := layouts
			if c.kind == sink.Expired || c.kind == sink.Truncated { // is the same in both
				in = func(t *testing.T, test func(*world)) { inWorld(t, false, test) }
			}
			in(t, func(w *world) {
				w.pay(6)
				a := w.start("a")
				w.settled()
				a.end()
				c.do(w)
				b := w.start("b")
				if got := hears[*sink.Change](b); got.Kind != c.kind || got.Topic != topic || got.Stored < 6 && got.Partition < 2 || got.Next != c.next && got.Partition == 0 {
					w.t.Errorf("%+v; want %s, to go on with %d", got, c.kind, c.next)
				}
				w.settled()
				b.end()
				w.start("c", func(cfg *sink.Config) {
					cfg.Accept = func(got sink.Change) bool { return got.Kind == c.kind }
				})
				time.Sleep(2 * time.Second)
				w.pay(6)
				w.settled()
			})
		})
	}
}

// Retention is faster than the sink: what it could not read in time is told, not skipped.
func TestRecordsGoWhileItRuns(t *testing.T) {
	layouts(t, func(w *world) {
		w.pay(6)
		x := w.start("a")
		w.settled()
		var closed atomic.Bool
		w.kafka.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
			w.kafka.KeepControl()
			return nil, errors.New("no fetching now"), closed.Load()
		})
		closed.Store(true)
		time.Sleep(10 * time.Second) // those under way have ended
		w.send(&kgo.Record{Topic: topic, Value: []byte("100")}, &kgo.Record{Topic: topic, Value: []byte("100")})
		w.expire(8)
		w.send(&kgo.Record{Topic: topic, Value: []byte("100")})
		closed.Store(false)
		if got := hears[*sink.Change](x); got.Kind != sink.Expired || got.Stored != 6 || got.Next != 8 {
			w.t.Errorf("%+v; want offsets 6 and 7 to be gone", got)
		}
		w.settled()
	})
}

// The same, and while the sink is held up the log loses what was fetched after the gap, too.
func TestRecordsGoTwice(t *testing.T) {
	inWorld(t, false, func(w *world) {
		w.pay(6)
		slow, gate := make(chan struct{}, 10), make(chan struct{})
		x := w.run("a", w.poisoned(func(*kgo.Record) ([]cassandra.Statement, error) {
			slow <- struct{}{}
			<-gate
			return nil, nil
		}))
		w.settled()
		w.send(&kgo.Record{Topic: topic, Value: []byte("poison")})
		<-slow
		var closed atomic.Bool
		w.kafka.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
			w.kafka.KeepControl()
			return nil, errors.New("no fetching now"), closed.Load()
		})
		closed.Store(true)
		time.Sleep(10 * time.Second) // those under way have ended
		w.send(&kgo.Record{Topic: topic, Value: []byte("100")}, &kgo.Record{Topic: topic, Value: []byte("100")})
		w.expire(9)
		w.send(&kgo.Record{Topic: topic, Value: []byte("100")})
		closed.Store(false)
		time.Sleep(10 * time.Second) // the record at offset 9 waits for its turn
		w.expire(10)
		close(gate)
		if got := hears[*sink.Change](x); got.Kind != sink.Expired || got.Stored != 7 || got.Next != 10 {
			w.t.Errorf("%+v; want offsets 7 to 9 to be gone", got)
		}
		w.settled()
	})
}

// A topic is created anew under the sink's eyes.
func TestChangesWhileItRuns(t *testing.T) {
	layouts(t, func(w *world) {
		w.pay(6)
		kinds := make(chan sink.ChangeKind, 10)
		a := w.start("a", func(cfg *sink.Config) {
			cfg.Accept = func(c sink.Change) bool { kinds <- c.Kind; return true }
		})
		w.settled()
		if _, err := w.admin.DeleteTopics(w.ctx(), topic); err != nil {
			w.t.Fatal(err)
		}
		if _, err := w.admin.CreateTopics(w.ctx(), 2, 1, nil, topic); err != nil {
			w.t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		w.pay(6)
		w.settled()
		a.end()
		close(kinds)
		for k := range kinds {
			if k != sink.Recreated {
				w.t.Errorf("the change is called %q", k)
			}
		}
	})
}

// The log was truncated below what the keys have had. New records get the offsets of those
// that are gone, and have their effects.
func TestTruncatedBelowKeys(t *testing.T) {
	inWorld(t, true, func(w *world) {
		w.pay(6)
		a := w.start("a")
		w.settled()
		a.end()
		// As if there had been offsets 6 to 8.
		w.exec("UPDATE app.tenure_offset SET source_offset = 9 WHERE target = 'ledger' AND topic = 'payments' AND part = 0 IF source_offset = 6")
		for i, next := range []int{4, 5, 6} {
			w.exec("UPDATE app.ledger SET source_offset = 9 WHERE place = ? IF source_offset = ?", fmt.Sprint("p0 a", i), next)
		}
		b := w.start("b")
		if got := hears[*sink.Change](b); got.Kind != sink.Truncated || got.Next != 6 {
			w.t.Errorf("%+v; want the log to be truncated", got)
		}
		b.end()
		accept := func(cfg *sink.Config) { cfg.Accept = func(sink.Change) bool { return true } }
		c := w.start("c", accept)
		w.until("it is accepted", func() bool { return w.offset(0) == 6 })
		w.pay(6)
		w.settled()
		c.end()
		w.pay(6) // under the same origin, by another owner
		w.start("d")
		w.settled()
	})
}

// When partitions are added, a key moves to another one: its new owner goes on with what is
// stored for it, once that was accepted. Otherwise no key may come from two partitions.
func TestKeyMoves(t *testing.T) {
	inWorld(t, true, func(w *world) {
		w.cfg.Key = func(r *kgo.Record) []any { return []any{string(r.Key)} }
		load := func(ctx context.Context, s *sink.State) (sink.Apply, error) {
			var sum int
			err := s.Query(ctx, "SELECT amount FROM app.ledger WHERE place = ? AND entry = 'sum'", s.Key...).Scan(&sum)
			if errors.Is(err, gocql.ErrNotFound) {
				err = nil
			}
			return func(r *kgo.Record) ([]cassandra.Statement, error) {
				sum += amountOf(r)
				return []cassandra.Statement{cassandra.CQL("INSERT INTO app.ledger (place, entry, amount) VALUES (?, 'sum', ?)", string(r.Key), sum)}, nil
			}, err
		}
		pay := func(partition int32, amount string) {
			w.send(&kgo.Record{Topic: topic, Partition: partition, Key: []byte("x"), Value: []byte(amount)})
		}
		pay(0, "1")
		a := w.run("a", load)
		w.sent["x sum"] = 1
		w.settled()
		pay(1, "100")
		w.until("it is refused", func() bool {
			a.mu.Lock()
			defer a.mu.Unlock()
			return strings.Contains(fmt.Sprint(a.trouble), "must be in one Kafka partition") || a.stale > 0
		})
		w.settled()
		a.end()
		if _, err := w.admin.UpdatePartitions(w.ctx(), 3, topic); err != nil {
			t.Fatal(err)
		}
		w.run("b", load, func(cfg *sink.Config) { cfg.Accept = func(sink.Change) bool { return true } })
		w.sent["x sum"] = 101
		w.settled()
	})
}

// Before Kafka 3.1 a fetch names its topic, so it continues in a recreated topic at the old offset.
func TestRecreatedWithoutTopicIDsInFetches(t *testing.T) {
	layouts(t, func(w *world) {
		versions := kversion.Stable()
		versions.SetMaxKeyVersion(kmsg.Fetch.Int16(), 12)
		var accept atomic.Bool
		w.pay(50)
		a := w.start("a", func(cfg *sink.Config) {
			cfg.Client = append(cfg.Client, kgo.MaxVersions(versions))
			cfg.Accept = func(sink.Change) bool { return accept.Load() }
		})
		w.settled()
		must(w.admin.DeleteTopics(w.ctx(), topic))
		must(w.admin.CreateTopics(w.ctx(), 2, 1, nil, topic))
		w.pay(80)
		if got := hears[*sink.Change](a); got.Kind != sink.Recreated || w.offset(0) != 50 {
			w.t.Errorf("%v; the offset is %d", got, w.offset(0))
		}
		accept.Store(true)
		w.settled()
	})
}

// Neither an added partition nor an old one is written before Accept allows it, by a running or a restarted sink.
func TestAddedPartitionsWaitForAccept(t *testing.T) {
	layouts(t, func(w *world) {
		var asked [3]atomic.Bool
		var accept atomic.Bool
		w.cfg.Accept = func(c sink.Change) bool {
			asked[c.Partition].Store(c.Kind == sink.Repartitioned)
			return accept.Load()
		}
		wantBlocked := func() {
			time.Sleep(30 * time.Second)
			for p := range asked {
				if !asked[p].Swap(false) {
					w.t.Errorf("Accept was not asked about partition %d", p)
				}
			}
			w.settled()
		}
		w.pay(3)
		a := w.start("a")
		w.settled()
		must(w.admin.UpdatePartitions(w.ctx(), 3, topic))
		added := &kgo.Record{Topic: topic, Partition: 2, Key: []byte("a0"), Value: []byte("1")}
		w.send(added)
		wantBlocked()
		a.end()
		w.start("b")
		wantBlocked()
		accept.Store(true)
		w.owe(added)
		w.settled()
	})
}

// After an unclean election the log has already grown back past the stored offset.
func TestTruncatedAndRegrown(t *testing.T) {
	for _, restart := range []bool{false, true} {
		inWorld(t, false, func(w *world) {
			w.pay(6)
			a := w.start("a")
			w.settled()
			w.kafka.ControlKey(int16(kmsg.OffsetForLeaderEpoch), func(r kmsg.Request) (kmsg.Response, error, bool) {
				w.kafka.KeepControl()
				resp := r.ResponseKind().(*kmsg.OffsetForLeaderEpochResponse)
				resp.Topics = []kmsg.OffsetForLeaderEpochResponseTopic{{Topic: topic}}
				for _, p := range r.(*kmsg.OffsetForLeaderEpochRequest).Topics[0].Partitions {
					resp.Topics[0].Partitions = append(resp.Topics[0].Partitions, kmsg.OffsetForLeaderEpochResponseTopicPartition{Partition: p.Partition, EndOffset: 4})
				}
				return resp, nil, true
			})
			if restart {
				a.end()
				a = w.start("b")
			} else if err := w.kafka.MoveTopicPartition(topic, 0, 0); err != nil {
				w.t.Fatal(err)
			}
			if got := hears[*sink.Change](a); got.Kind != sink.Truncated || got.Stored != 6 || got.Next != 4 {
				w.t.Errorf("%v; want a truncation from 6 to 4", got)
			}
			w.settled()
		})
	}
}

// A mirrored group's offset carries a leader epoch of the other cluster. Asked where that epoch ends, brokers answer
// offset -1, which is no truncation. Only a sink without a stored position starts from the group's offset.
func TestUnknownLeaderEpochDoesNotBlock(t *testing.T) {
	inWorld(t, false, func(w *world) {
		w.send(&kgo.Record{Topic: topic, Key: []byte("a0"), Value: []byte("100")}) // processed on the other cluster
		var mirrored kadm.Offsets
		mirrored.AddOffset(topic, 0, 1, 99)
		if err := w.admin.CommitAllOffsets(w.ctx(), w.cfg.Kafka.Group, mirrored); err != nil {
			w.t.Fatal(err)
		}
		w.pay(6)
		w.start("a")
		w.settled()
	})
}
