package txnclient

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

const (
	timeout  = 2 * time.Second
	patience = 4 * timeout
	callers  = 20
)

// brokerFixture is a Client with one broker, in virtual time.
type brokerFixture struct {
	*Client
	fake      *kfake.Cluster
	dialHangs atomic.Bool // The dialer then ignores its context for two minutes, as tls.Dial does for a host that is gone.
}

func withBroker(t *testing.T, test func(*testing.T, *brokerFixture)) {
	synctest.Test(t, func(t *testing.T) {
		var network kfake.VirtualNetwork
		b := &brokerFixture{fake: kfake.MustCluster(kfake.NumBrokers(1), kfake.Ports(9001), kfake.ListenFn(network.Listen), kfake.SeedTopics(callers, "in"))}
		defer b.fake.Close()
		dial := func(ctx context.Context, kind, address string) (net.Conn, error) {
			if b.dialHangs.Load() {
				time.Sleep(2 * time.Minute)
			}
			return network.DialContext(ctx, kind, address)
		}
		var err error
		b.Client, err = Open(t.Context(), "g", timeout, []kgo.Opt{kgo.SeedBrokers(b.fake.ListenAddrs()...), kgo.Dialer(dial), kgo.DisableClientMetrics()})
		testutil.Must(t, err)
		defer time.Sleep(3 * time.Minute) // The broker's delays and the dials end.
		defer b.Close()
		testutil.Must(t, b.initProducer(t.Context()))
		test(t, b)
	})
}

func (b *brokerFixture) initProducer(ctx context.Context) error {
	_, err := b.InitProducer(ctx, AnyEpoch("g/id"), time.Minute)
	return err
}

// delay makes the broker take longer for each request of a kind, and returns their count.
func (b *brokerFixture) delay(key kmsg.Key, d time.Duration) *atomic.Int32 {
	requests := new(atomic.Int32)
	b.fake.ControlKey(key.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		b.fake.KeepControl()
		requests.Add(1)
		b.fake.SleepControl(func() { time.Sleep(d) })
		return nil, nil, false
	})
	return requests
}

// concurrently calls f once for each of the callers, and returns how long all of them took.
func concurrently(f func(i int)) time.Duration {
	began := time.Now()
	var all sync.WaitGroup
	for i := range callers {
		all.Go(func() { f(i) })
	}
	all.Wait()
	return time.Since(began)
}

func TestWaitBehindOwnRequestsIsNoTimeout(t *testing.T) {
	withBroker(t, func(t *testing.T, b *brokerFixture) {
		requests := b.delay(kmsg.InitProducerID, timeout*3/4)
		var reports []string
		b.OnSlowBroker(func(err error) { reports = append(reports, err.Error()) })
		concurrently(func(int) {
			if err := b.initProducer(t.Context()); err != nil {
				t.Error(err)
			}
		})
		if n := requests.Load(); n != callers {
			t.Errorf("%d requests, want %d", n, callers)
		}
		if len(reports) != 1 || !strings.Contains(reports[0], ":9001 is slow") {
			t.Errorf("the reports are %q, want one that names the broker", reports)
		}
	})
}

func TestAllRequestsToADeadBrokerFailTogether(t *testing.T) {
	for name, kill := range map[string]func(*brokerFixture){
		"frozen":       func(b *brokerFixture) { b.delay(kmsg.ApiVersions, time.Minute) },
		"dial ignores": func(b *brokerFixture) { b.dialHangs.Store(true) },
	} {
		t.Run(name, func(t *testing.T) {
			withBroker(t, func(t *testing.T, b *brokerFixture) {
				b.delay(kmsg.InitProducerID, time.Minute)
				kill(b)
				const limit = 2*patience + timeout // A second dial or login gets twice as long as the first.
				for _, connection := range []string{"open", "new"} {
					took := concurrently(func(int) {
						if err := b.initProducer(t.Context()); !MayStillApply(err) || !strings.Contains(err.Error(), ":9001") && !strings.Contains(err.Error(), "died") {
							t.Errorf("the error does not name the broker: %v", err)
						}
					})
					if took > limit {
						t.Errorf("the requests on the %s connection failed after %v", connection, took)
					}
				}
			})
		})
	}
}

func TestSilentListOffsetsBlocksItsConnectionForOneTimeout(t *testing.T) {
	withBroker(t, func(t *testing.T, b *brokerFixture) {
		b.delay(kmsg.ListOffsets, time.Minute)
		began := time.Now()
		if _, err := b.LogStart(t.Context(), TopicPartition{Topic: "in"}); !MayStillApply(err) || time.Since(began) > patience+timeout {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}

func TestCallersShareAMetadataRequest(t *testing.T) {
	for _, topic := range []string{"in", "missing"} {
		withBroker(t, func(t *testing.T, b *brokerFixture) {
			synctest.Wait()
			requests := b.delay(kmsg.Metadata, timeout/2)
			concurrently(func(int) {
				if partitions, err := b.Partitions(t.Context(), topic, MetadataMinAge); (err == nil) != (len(partitions) == callers) || (err == nil) != (topic == "in") {
					t.Errorf("%s has %d partitions: %v", topic, len(partitions), err)
				}
			})
			if n := requests.Load(); n != 1 {
				t.Errorf("%d requests for topic %s, want 1", n, topic)
			}
		})
	}
}

func TestPlainCommitsShareRequestsAndKeepTheirResults(t *testing.T) {
	withBroker(t, func(t *testing.T, b *brokerFixture) {
		requests := b.delay(kmsg.OffsetCommit, timeout/2)
		// The broker refuses partition 3, and any partition that is sent under another generation than its own.
		generationOf := func(partition int32) int32 { return 1 + partition/(callers-1) }
		b.fake.ControlKey(kmsg.OffsetCommit.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
			b.fake.KeepControl()
			req := r.(*kmsg.OffsetCommitRequest)
			topic := kmsg.OffsetCommitResponseTopic{Topic: "in"}
			for _, p := range req.Topics[0].Partitions {
				result := kmsg.OffsetCommitResponseTopicPartition{Partition: p.Partition}
				if p.Partition == 3 || req.Generation != generationOf(p.Partition) {
					result.ErrorCode = kerr.IllegalGeneration.Code
				}
				topic.Partitions = append(topic.Partitions, result)
			}
			return &kmsg.OffsetCommitResponse{Version: req.Version, Topics: []kmsg.OffsetCommitResponseTopic{topic}}, nil, true
		})
		concurrently(func(i int) {
			time.Sleep(time.Duration(i) * time.Millisecond)
			at := TopicPartition{Topic: "in", Partition: int32(i)}
			err := b.CommitOffset(t.Context(), GroupMeta{Member: "m", Generation: generationOf(at.Partition)}, Commit{TopicPartition: at})
			if refused := errors.Is(err, kerr.IllegalGeneration); refused != (i == 3) || !refused && err != nil {
				t.Errorf("partition %d: %v", i, err)
			}
		})
		if n := requests.Load(); n != 3 {
			t.Errorf("%d requests, want 3: the first commit, those that waited for it, and the other generation", n)
		}
	})
}

// Only the metadata can show that another broker has taken over.
func TestSilentBrokerRefreshesTheMetadata(t *testing.T) {
	withBroker(t, func(t *testing.T, b *brokerFixture) {
		time.Sleep(time.Minute) // kgo limits the rate of refreshes.
		b.delay(kmsg.InitProducerID, time.Minute)
		refreshes := b.delay(kmsg.Metadata, 0)
		if err := b.initProducer(t.Context()); !MayStillApply(err) {
			t.Fatalf("got %v, want no response", err)
		}
		time.Sleep(timeout)
		if refreshes.Load() == 0 {
			t.Error("the client has not refreshed its metadata")
		}
	})
}
