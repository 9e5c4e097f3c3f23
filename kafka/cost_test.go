package kafka

import (
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/slotgroup"
	"github.com/tenure-go/tenure/ownership"
)

// requestCount is a hook of kgo's that counts requests by their kind.
type requestCount struct {
	mu sync.Mutex
	n  map[string]int
}

func (c *requestCount) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.n == nil {
		c.n = map[string]int{}
	}
	c.n[kmsg.NameForKey(key)]++
}

func (c *requestCount) take() map[string]int {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.n
	c.n = nil
	return n
}

// What a member costs does not depend on how many slots it holds: in each interval a
// proof of two requests, the client's own heartbeats, and long polls of the log.
func TestSteadyCost(t *testing.T) {
	testutil.SkipIfShort(t)
	const intervals = 20
	cost := map[int]map[string]int{}
	for _, partitions := range []int{1, 1000} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, partitions)
			w.cfg.Timing = w.cfg.Timing.WithDefaults()
			var count requestCount
			n := &node{w: w}
			held := make(chan *slotgroup.Grant, partitions)
			var err error
			n.Ownership, err = openWith(w.Ctx(), w.cfg, slotgroup.Role{ClaimAll: true, Held: func(g *slotgroup.Grant) { held <- g }}, append(w.Opts(w.Net.DialContext), kgo.WithHooks(&count))...)
			if err != nil {
				t.Fatal(err)
			}
			var all []*slotgroup.Grant
			for range partitions {
				all = append(all, <-held)
			}
			time.Sleep(time.Minute)
			count.take()
			time.Sleep(intervals * w.cfg.Timing.RenewEvery)
			cost[partitions] = count.take()
			for _, g := range all {
				if g.Tenure().State() != ownership.Held {
					t.Fatal(g.Tenure().Err())
				}
				go g.Tenure().Release(w.Ctx()) //nolint:errcheck // Close waits
			}
			if err := n.Close(w.Ctx()); err != nil {
				t.Fatal(err)
			}
		})
	}
	t.Logf("in %d intervals: %v", intervals, cost[1000])
	for _, kind := range slices.Collect(maps.Keys(cost[1000])) {
		// The last interval of a kind may be cut at either end.
		if few, many := cost[1][kind], cost[1000][kind]; many > few+2 || few > many+2 {
			t.Errorf("%s: %d with one slot, %d with 1,000", kind, few, many)
		}
	}
	if n := cost[1]["OffsetCommit"]; n < intervals-1 || n > intervals+1 {
		t.Errorf("%d proofs in %d intervals", n, intervals)
	}
}

// From the assignment to the last of 1,000 tenures Held, on kfake over loopback. On
// real brokers see integration.
func BenchmarkClaimMany(b *testing.B) {
	const partitions = 1000
	c, err := kfake.NewCluster(kfake.NumBrokers(3), kfake.SeedTopics(partitions, "work"))
	if err != nil {
		b.Fatal(err)
	}
	defer c.Close()
	opts := []kgo.Opt{kgo.SeedBrokers(c.ListenAddrs()...), kgo.Dialer((&net.Dialer{}).DialContext)}
	var assigned, took time.Duration
	for i := range b.N {
		cfg := Config{Group: fmt.Sprint("g", i), Topics: []string{"work"}, Owner: "o"}
		if err := CreateClaimsTopic(b.Context(), cfg, opts...); err != nil {
			b.Fatal(err)
		}
		held := make(chan *slotgroup.Grant, partitions)
		var opened openedAt
		cfg.Hooks = ownership.Hooks{&opened}
		began := time.Now()
		o, err := openWith(b.Context(), cfg, slotgroup.Role{ClaimAll: true, Held: func(g *slotgroup.Grant) { held <- g }}, opts...)
		if err != nil {
			b.Fatal(err)
		}
		var all []*slotgroup.Grant
		for range partitions {
			all = append(all, <-held)
		}
		took += time.Since(opened.at())
		assigned += opened.at().Sub(began)
		for _, g := range all {
			go g.Tenure().Release(b.Context()) //nolint:errcheck // Close waits
		}
		if err := o.Close(b.Context()); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(took.Milliseconds())/float64(b.N), "ms/claim")
	b.ReportMetric(float64(assigned.Milliseconds())/float64(b.N), "ms/join")
}

// openedAt notes when the session opened: the assignment has just arrived.
type openedAt struct {
	mu   sync.Mutex
	when time.Time
}

func (o *openedAt) OnSession(e ownership.SessionEvent) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if e.Open {
		o.when = time.Now()
	}
}

func (o *openedAt) at() time.Time {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.when
}
