package worker_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/kafka/internal/fetch"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership/fence"
)

// Work that keeps its own offset learns what that is worth; and when the topic is created
// anew under its eyes, Next says so, and the next call of Work gets the new records.
func TestLogOfATopicCreatedAnew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		cl, err := kgo.NewClient(w.Opts(w.Net.DialContext)...)
		if err != nil {
			t.Fatal(err)
		}
		defer cl.Close()
		admin := kadm.NewClient(cl)
		w.Produce(1, 0, 5)
		gone := kadm.Offsets{}
		gone.AddOffset("work", 0, 2, -1)
		if _, err := admin.DeleteRecords(w.Ctx(), gone); err != nil {
			t.Fatal(err)
		}
		logs, records := make(chan kafka.Log, 10), make(chan int64, 100)
		w.startWorker("a", func(cfg *kafka.WorkerConfig) {
			cfg.Work = func(ctx context.Context, p *kafka.Partition) error {
				l, err := p.Log(ctx)
				if err != nil {
					return err
				}
				logs <- l
				if err := startAt(ctx, p, l.Start); err != nil {
					return err
				}
				for {
					batch, err := p.Next(ctx)
					if err != nil {
						return err
					}
					for _, r := range batch {
						records <- r.Offset
					}
				}
			}
		})
		first := <-logs
		if first.Partitions != 1 || first.Start != 2 || first.End != 5 || first.TopicID == [16]byte{} {
			t.Errorf("%+v; want one partition from 2 to 5", first)
		}
		for want := range 3 {
			if got := <-records; got != int64(want)+2 {
				t.Errorf("offset %d came, want %d", got, want+2)
			}
		}
		if _, err := admin.DeleteTopics(w.Ctx(), "work"); err != nil {
			t.Fatal(err)
		}
		if _, err := admin.CreateTopics(w.Ctx(), 1, 1, nil, "work"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		w.Produce(1, 0, 1)
		select {
		case second := <-logs:
			if second.TopicID == first.TopicID || second.Start != 0 {
				t.Errorf("%+v; want another topic", second)
			}
		case <-time.After(time.Minute):
			t.Fatal("the work does not begin anew")
		}
		select {
		case got := <-records:
			if got != 0 {
				t.Errorf("offset %d came, want 0", got)
			}
		case <-time.After(time.Minute):
			t.Fatal("the new topic is not read")
		}
	})
}

// The topic is deleted, or created anew, while a batch is worked on. Its offset is refused, or
// as many records of the new one would be skipped.
func TestCommitOfAnOldTopic(t *testing.T) {
	for _, transactions := range []*kafka.FenceConfig{nil, {}} {
		for _, noticed := range []bool{false, true} {
			t.Run(fmt.Sprintf("transactions %v, noticed %v", transactions != nil, noticed), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := newWorld(t, 1)
					w.Produce(1, 0, 20)
					y := newDeliveries()
					var once sync.Once
					w.startWorker("a", func(c *kafka.WorkerConfig) {
						c.Transactions = transactions
						c.Work = func(ctx context.Context, p *kafka.Partition) error {
							once.Do(func() {
								batch, err := p.Next(ctx)
								if err != nil {
									t.Error(err)
									return
								}
								if noticed {
									recreate(t, w)
									w.Produce(1, 100, 50)
									w.Until("the worker knows", func() bool { return probe(p).Stream.State().Err != nil })
								} else {
									w.Cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.OffsetCommit, kmsg.TxnOffsetCommit}, Topic: "work", Err: kerr.UnknownTopicOrPartition, Count: 1})
								}
								commit := p.Commit
								if transactions != nil {
									commit = func(ctx context.Context, through *kgo.Record) (fence.Verdict, error) {
										return p.CommitWith(ctx, through)
									}
								}
								if v, err := commit(ctx, batch[len(batch)-1]); v != fence.NotApplied || !errors.Is(err, txnclient.ErrTopicRecreated) {
									t.Errorf("%v, %v", v, err)
								}
								if !noticed {
									recreate(t, w)
									w.Produce(1, 100, 50)
								}
							})
							return y.each(ctx, p)
						}
					})
					w.untilCommitted(1, 50)
					for i := range 50 {
						if y.counts[fmt.Sprint("0/", 100+i)] == 0 {
							t.Errorf("record %d of the new topic was never worked on", i)
						}
					}
				})
			})
		}
	}
}

func recreate(t *testing.T, w *world) {
	t.Helper()
	if _, err := w.Admin().DeleteTopics(w.Ctx(), "work"); err != nil {
		t.Fatal(err)
	}
	if _, err := w.Admin().CreateTopic(w.Ctx(), 1, 1, nil, "work"); err != nil {
		t.Fatal(err)
	}
}

// withoutFetchTopicIDs makes fetches name topics as they do before Kafka 3.1.
func withoutFetchTopicIDs() kgo.Opt {
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(kmsg.Fetch.Int16(), 12)
	return kgo.MaxVersions(versions)
}

func (h *testWorker) reported(err error) bool {
	return strings.Contains(strings.Join(h.node.Events(), "\n"), err.Error())
}

// The brokers accept the commit of a batch whose topic was recreated. No worker may apply that offset to the new topic.
func TestTopicRecreatedDuringBatch(t *testing.T) {
	for name, c := range map[string]struct {
		transactions *kafka.FenceConfig
		opts         []kgo.Opt
		restart      bool
	}{
		"plain":                 {},
		"transactions":          {transactions: &kafka.FenceConfig{}},
		"restart":               {restart: true},
		"transactions, restart": {transactions: &kafka.FenceConfig{}, restart: true},
		"no ids in fetches":     {opts: []kgo.Opt{withoutFetchTopicIDs()}},
		"start at the end":      {opts: []kgo.Opt{kgo.ConsumeStartOffset(kgo.NewOffset().AtEnd().Relative(-50))}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 1)
				w.Produce(1, 0, 50)
				y, committed := newDeliveries(), make(chan struct{})
				h := w.startWorker("a", func(cfg *kafka.WorkerConfig) {
					cfg.Transactions = c.transactions
					cfg.Work = func(ctx context.Context, p *kafka.Partition) error {
						if !wake.IsClosed(committed) {
							batch, err := p.Next(ctx)
							if err != nil {
								return err
							}
							recreate(t, w)
							if err := commitBatch(ctx, p, batch); err != nil && !errors.Is(err, txnclient.ErrTopicRecreated) {
								t.Error(err)
							}
							close(committed)
						}
						if c.restart {
							return nil
						}
						return y.each(ctx, p)
					}
				}, c.opts...)
				<-committed
				w.Produce(1, 100, 80)
				if c.restart {
					_ = h.Close(w.Ctx())
					h = w.startWorker("b", func(cfg *kafka.WorkerConfig) { cfg.Work = y.each })
				}
				w.untilCommitted(1, 80)
				time.Sleep(3 * fetch.RefreshInterval)
				y.wantOnce(t, 80)
				if !h.reported(txnclient.ErrTopicRecreated) {
					t.Error("the recreation was not reported")
				}
			})
		})
	}
}

// staleConn shows a recreated topic under its former id.
type staleConn struct {
	net.Conn
	former, current [16]byte
}

func (c staleConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	copy(b, bytes.ReplaceAll(b[:n], c.current[:], c.former[:]))
	return n, err
}

// A broker that is cut off from the controller still shows the deleted topic. That is not another recreation.
func TestStaleTopicIDIsIgnored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		former := w.Cluster.TopicInfo("work").TopicID
		recreate(t, w)
		current := w.Cluster.TopicInfo("work").TopicID
		coordinator := w.Cluster.CoordinatorFor(w.cfg.Group)
		if err := w.Cluster.MoveTopicPartition("work", 0, coordinator); err != nil {
			t.Fatal(err)
		}
		w.Produce(1, 0, 5)
		stale := w.Cluster.ListenAddrs()[(coordinator+1)%3]
		dial := kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := w.Net.DialContext(ctx, network, address)
			if err == nil && address == stale {
				conn = staleConn{conn, former, current}
			}
			return conn, err
		})
		y := newDeliveries()
		work := func(ctx context.Context, p *kafka.Partition) error {
			log, err := p.Log(ctx)
			if err == nil && (log.TopicID != current || p.TopicID() != current) {
				t.Errorf("Log has topic id %x and the partition %x, want %x", log.TopicID, p.TopicID(), current)
			}
			return y.each(ctx, p)
		}
		for range 10 {
			h := w.startWorker("a", func(cfg *kafka.WorkerConfig) { cfg.Work = work }, dial)
			w.untilCommitted(1, 5)
			time.Sleep(2 * fetch.RefreshInterval)
			_ = h.Close(w.Ctx())
		}
		y.wantOnce(t, 5)
	})
}

// An added partition is consumed within 30 s and from its first record, even by a group that started at the end.
func TestWorkerConsumesAddedPartitions(t *testing.T) {
	for _, start := range []kgo.Offset{kgo.NewOffset().AtStart(), kgo.NewOffset().AtEnd()} {
		synctest.Test(t, func(t *testing.T) {
			w, y := newWorld(t, 1), newDeliveries()
			w.startWorker("a", func(c *kafka.WorkerConfig) { c.Work = y.each }, kgo.ConsumeStartOffset(start))
			time.Sleep(11 * time.Second)
			if _, err := w.Admin().UpdatePartitions(w.Ctx(), 3, "work"); err != nil {
				t.Fatal(err)
			}
			w.Produce(3, 0, 5)
			time.Sleep(30 * time.Second)
			y.wantOnce(t, 15)
		})
	}
}

func TestStartAtTheEndSkipsNothingInAPartitionAddedDuringAStop(t *testing.T) {
	for name, first := range map[string]kgo.Offset{"new group": kgo.NewOffset().AtEnd(), "option added later": kgo.NewOffset().AtStart()} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, y := newWorld(t, 1), newDeliveries()
				work := func(c *kafka.WorkerConfig) { c.Work = y.each }
				a := w.startWorker("a", work, kgo.ConsumeStartOffset(first))
				time.Sleep(5 * time.Second)
				w.Produce(1, 0, 2)
				time.Sleep(5 * time.Second)
				a.stop()

				_, err := w.Admin().UpdatePartitions(w.Ctx(), 3, "work")
				testutil.Must(t, err)
				w.Produce(3, 2, 5)
				b := w.startWorker("b", work, startAtTheEnd)
				time.Sleep(10 * time.Second)
				y.wantOnce(t, 17)
				b.stop()

				// Without its offsets, the group starts at the end again. It must not repeat the added partitions.
				_, err = w.Admin().DeleteGroup(w.Ctx(), w.cfg.Group)
				testutil.Must(t, err)
				w.startWorker("c", work, startAtTheEnd)
				time.Sleep(10 * time.Second)
				w.Produce(3, 7, 1)
				time.Sleep(5 * time.Second)
				y.wantOnce(t, 20)
			})
		})
	}
}
