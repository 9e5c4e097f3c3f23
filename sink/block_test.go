package sink_test

import (
	"encoding/hex"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/sink"
)

// deposit sends n payments to partition 0, without adding them to the expected ledger.
func (w *world) deposit(n, amount int) (records []*kgo.Record) {
	for i := range n {
		records = append(records, &kgo.Record{Topic: topic, Key: fmt.Append(nil, "a", i%accounts), Value: fmt.Append(nil, amount)})
	}
	w.send(records...)
	return records
}

// consumed runs a sink until it has written the records.
func (w *world) consumed(records []*kgo.Record, change ...func(*sink.Config)) {
	w.t.Helper()
	w.owe(records...)
	x := w.start("consumer", change...)
	w.settled()
	x.end()
}

// wantBlocked runs a sink that must report a change and write nothing.
func (w *world) wantBlocked(kind sink.ChangeKind, stored, next int64, change ...func(*sink.Config)) {
	w.t.Helper()
	x := w.start("blocked", change...)
	if got := hears[*sink.Change](x); got.Kind != kind || got.Stored != stored || got.Next != next {
		w.t.Errorf("%v; want %q from %d to %d", got, kind, stored, next)
	}
	w.settled()
	x.end()
}

func acceptEveryChange(cfg *sink.Config) { cfg.Accept = func(sink.Change) bool { return true } }

func (w *world) electLeader() {
	if err := w.kafka.MoveTopicPartition(topic, 0, 0); err != nil {
		w.t.Fatal(err)
	}
}

// editPositions replaces a pattern in all stored texts.
func (w *world) editPositions(pattern, replacement string) {
	for _, c := range [][4]string{
		{"ledger", "source", "place", ""},
		{"tenure_offset", "source", "part", " AND target = 'ledger' AND topic = 'payments'"},
		{"tenure_journal", "checkpoint", "journal", " AND item = 'entry'"},
	} {
		for _, row := range must(w.db.Query(fmt.Sprintf("SELECT %s, %s FROM app.%s", c[1], c[2], c[0])).Iter().SliceMap()) {
			if text := row[c[1]].(string); text != "" {
				update := fmt.Sprintf("UPDATE app.%s SET %s = ? WHERE %s = ?%s IF %[2]s = ?", c[0], c[1], c[2], c[3])
				w.exec(update, regexp.MustCompile(pattern).ReplaceAllString(text, replacement), row[c[2]], text)
			}
		}
	}
}

// truncate leaves n records of epoch 0 in partition 0. kfake cannot truncate, so the positions get a new topic's id.
func (w *world) truncate(n int) {
	must(w.admin.DeleteTopics(w.ctx(), topic))
	created := must(w.admin.CreateTopic(w.ctx(), 2, 1, nil, topic))
	w.editPositions(`topic id \w+`, fmt.Sprintf("topic id %x", created.ID[:]))
	w.deposit(n, 1)
}

func (w *world) moveOffset(to int64) {
	switch {
	case w.cfg.Journal.Keyspace != "":
		w.editPositions(`offset \d+ (of payments/(0|-1) )`, fmt.Sprint("offset ", to, " $1"))
	case w.keyed:
		w.exec("UPDATE app.tenure_offset SET source_offset = ? WHERE target = 'ledger' AND topic = 'payments' AND part = 0 IF source_offset = ?", to, w.offset(0))
	default:
		w.exec("UPDATE app.ledger SET source_offset = ? WHERE place = 'p0' IF source_offset = ?", to, w.offset(0))
	}
}

func (w *world) commitGroupOffset(at int64, epoch int32, metadata string) {
	var offsets kadm.Offsets
	offsets.Add(kadm.Offset{Topic: topic, At: at, LeaderEpoch: epoch, Metadata: metadata})
	must(w.admin.CommitOffsets(w.ctx(), w.cfg.Kafka.Group, offsets))
}

// The offset is 9 and the log ends at 6. It grows to 12 in the same epoch, so only the stored block shows the truncation.
func TestBlockOutlastsRegrowth(t *testing.T) {
	testutil.SkipIfShort(t)
	for name, prepare := range map[string]func(*world){
		"truncated":    func(w *world) { w.consumed(w.deposit(9, 1)); w.truncate(6) },
		"moved":        func(w *world) { w.consumed(w.deposit(6, 1)); w.moveOffset(9) },
		"group offset": func(w *world) { w.deposit(6, 1); w.commitGroupOffset(9, -1, "") },
	} {
		test := func(w *world, change ...func(*sink.Config)) {
			prepare(w)
			w.wantBlocked(sink.Truncated, 9, 6)
			later := w.deposit(6, 100)
			w.wantBlocked(sink.Truncated, 9, 6, change...)
			w.consumed(later, append(change, acceptEveryChange)...)
			w.consumed(w.deposit(3, 1000), change...)
		}
		t.Run(name, func(t *testing.T) { layouts(t, func(w *world) { test(w) }) })
		t.Run(name+" in a migration", func(t *testing.T) { tableLayouts(t, func(w *world) { test(w, addJournal) }) })
	}
}

func TestTruncatedAndRegrownWhileStopped(t *testing.T) {
	for name, prepare := range map[string]func(*world){
		"read":         func(w *world) { w.consumed(w.deposit(9, 1)) },
		"group offset": func(w *world) { w.deposit(9, 1); w.commitGroupOffset(9, -1, ""); w.consumed(nil) },
		"released":     func(w *world) { w.consumed(w.deposit(9, 1)); w.editPositions(` \[.*\]`, ""); w.consumed(nil) },
	} {
		t.Run(name, func(t *testing.T) {
			layouts(t, func(w *world) {
				prepare(w)
				w.truncate(6)
				w.electLeader()
				later := w.deposit(6, 100)
				w.wantBlocked(sink.Truncated, 9, 6)
				w.consumed(later, acceptEveryChange)
			})
		})
	}
}

func TestPositionWithinBatchHasEpoch(t *testing.T) {
	inWorld(t, false, func(w *world) {
		w.owe(w.deposit(9, 1)...)
		w.send(&kgo.Record{Topic: topic, Value: []byte("poison")})
		a := w.run("a", w.poisoned(func(*kgo.Record) ([]cassandra.Statement, error) {
			return nil, errors.New("bad record")
		}))
		w.until("the records are written", func() bool { return len(w.ledger()) == len(w.sent) })
		a.end()
		w.truncate(6)
		w.electLeader()
		w.deposit(6, 100)
		w.wantBlocked(sink.Truncated, 9, 6)
	})
}

// Keys compare the epochs of redelivered records with those that they have stored.
func TestBatchWithTwoEpochs(t *testing.T) {
	inWorld(t, true, func(w *world) {
		w.owe(w.deposit(6, 1)...)
		w.electLeader()
		w.consumed(w.deposit(6, 100))
		w.moveOffset(0)
		w.consumed(w.deposit(1, 1000))
	})
}

// Only the epoch that a worker has committed on this cluster proves a truncation.
func TestEpochOfGroupOffset(t *testing.T) {
	const ofWorker = "tenure/1 cluster=kfake topic="
	for _, metadata := range []string{ofWorker, "", "tenure/1 cluster=other topic=ab"} {
		inWorld(t, false, func(w *world) {
			w.deposit(6, 1)
			w.electLeader()
			later := w.deposit(6, 100)
			if metadata == ofWorker {
				id := must(w.admin.ListTopics(w.ctx(), topic))[topic].ID
				w.commitGroupOffset(9, 0, metadata+hex.EncodeToString(id[:]))
				w.wantBlocked(sink.Truncated, 9, 6)
			} else {
				w.commitGroupOffset(9, 0, metadata)
				w.consumed(later[3:])
			}
		})
	}
}

func TestBlockOutlastsNewGroupOffset(t *testing.T) {
	layouts(t, func(w *world) {
		records := w.deposit(9, 1)
		w.commitGroupOffset(2, -1, "")
		w.expire(4)
		w.wantBlocked(sink.Expired, 2, 4)
		w.commitGroupOffset(9, -1, "")
		w.wantBlocked(sink.Expired, 2, 4)
		w.moveOffset(5)
		w.consumed(records[5:])
	})
}

func TestAddedPartitionStaysBlockedAlone(t *testing.T) {
	layouts(t, func(w *world) {
		w.consumed(w.deposit(3, 1))
		must(w.admin.UpdatePartitions(w.ctx(), 3, topic))
		added := &kgo.Record{Topic: topic, Partition: 2, Key: []byte("a0"), Value: []byte("1")}
		w.send(added)
		w.consumed(nil) // stores the blocks
		w.wantBlocked(sink.Repartitioned, 0, 0, func(cfg *sink.Config) { cfg.Accept = func(c sink.Change) bool { return c.Partition < 2 } })
		w.wantBlocked(sink.Repartitioned, 0, 0)
		w.consumed([]*kgo.Record{added}, acceptEveryChange)
	})
}

func TestMovedOffsetEndsBlock(t *testing.T) {
	layouts(t, func(w *world) {
		w.consumed(w.deposit(9, 1))
		w.truncate(6)
		w.wantBlocked(sink.Truncated, 9, 6)
		later := w.deposit(6, 100)
		w.moveOffset(50)
		w.wantBlocked(sink.Truncated, 50, 6)
		w.moveOffset(7)
		w.consumed(later[1:])
	})
}

func TestCleanElectionsDoNotBlock(t *testing.T) {
	old := kversion.Stable()
	old.SetMaxKeyVersion(kmsg.OffsetForLeaderEpoch.Int16(), -1)
	layouts(t, func(w *world) {
		w.consumed(w.deposit(3, 1))
		w.electLeader()
		w.moveOffset(5) // into the next epoch
		w.owe(w.deposit(3, 10)[2])
		w.electLeader()
		w.transaction(kgo.TryAbort)
		a := w.start("a")
		for range 3 {
			w.settled()
			w.electLeader()
			time.Sleep(10 * time.Second)
			w.owe(w.transaction(kgo.TryCommit)...)
		}
		w.settled()
		a.end()
		w.electLeader()
		w.consumed(nil)
		w.consumed(w.deposit(3, 100), func(cfg *sink.Config) { cfg.Client = append(cfg.Client, kgo.MaxVersions(old)) })
	})
}

// The owner wrote the keys up to offset 9 and crashed before it moved the partition's position from 6.
func TestTruncatedBetweenPositionAndKeys(t *testing.T) {
	inWorld(t, true, func(w *world) {
		w.consumed(w.deposit(9, 1))
		w.moveOffset(6)
		w.exec("UPDATE app.tenure_offset SET source = 'payments/0 of 2, topic id a' WHERE target = 'ledger' AND topic = 'payments' AND part = 0 IF source_offset = 6")
		w.truncate(6)
		w.electLeader()
		w.consumed(w.deposit(6, 100))
	})
}

func TestBlockOutlastsFailedWrite(t *testing.T) {
	inWorld(t, false, func(w *world) {
		w.consumed(w.deposit(9, 1))
		w.truncate(6)
		denied := cqlfake.Error{Code: gocql.ErrCodeUnauthorized, Message: "User app has no MODIFY permission on <table app.ledger>"}
		refused := w.cql.Inject(cqlfake.Fault{Kind: cqlfake.KindBatch, Times: -1, Err: &denied, If: func(r cqlfake.Request) bool {
			return slices.ContainsFunc(r.Statements, func(s cqlfake.Statement) bool { return strings.Contains(s.Text, "source_offset") })
		}})
		a := w.start("a")
		w.until("the block is refused", func() bool { return refused.Hits() > 0 })
		w.deposit(6, 100)
		time.Sleep(10 * time.Second)
		refused.Remove()
		hears[*sink.Change](a)
		a.end()
		w.wantBlocked(sink.Truncated, 9, 6)
	})
}

// A fetch is out of range, and the log has grown back in the same epoch before the sink can ask where it ends.
func TestUnlocatedTruncationBlocks(t *testing.T) {
	inWorld(t, false, func(w *world) {
		w.consumed(w.deposit(9, 1))
		w.expire(2)
		time.Sleep(time.Minute) // kfake still holds the stopped sink's fetch, which would get the fault.
		w.kafka.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Topic: topic, Partitions: []int32{0}, Err: kerr.OffsetOutOfRange, Count: 1})
		w.wantBlocked(sink.Truncated, 9, 2)
		w.wantBlocked(sink.Truncated, 9, 2)
	})
}

// The client's check of a new leader passes, and only the sink's own check finds the truncation.
func TestNewEpochIsVerified(t *testing.T) {
	inWorld(t, false, func(w *world) {
		w.owe(w.deposit(9, 1)...)
		a := w.start("a")
		w.settled()
		w.electLeader()
		time.Sleep(30 * time.Second)
		var truncated atomic.Bool
		truncated.Store(true)
		w.kafka.ControlKey(kmsg.OffsetForLeaderEpoch.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
			w.kafka.KeepControl()
			resp := r.ResponseKind().(*kmsg.OffsetForLeaderEpochResponse)
			resp.Topics = []kmsg.OffsetForLeaderEpochResponseTopic{{Topic: topic, Partitions: []kmsg.OffsetForLeaderEpochResponseTopicPartition{{EndOffset: 4}}}}
			return resp, nil, truncated.Load()
		})
		w.deposit(3, 100)
		hears[*sink.Change](a)
		a.end()
		truncated.Store(false)
		w.wantBlocked(sink.Truncated, 9, 4)
	})
}
