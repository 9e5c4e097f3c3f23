// Package txnclient sends transaction and offset requests for many transactional ids over shared clients.
// kgo's own transactions need a client for each id, and hide retries that the caller must know about.
package txnclient

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/fencing/flow"
	"github.com/tenure-go/tenure/internal/fencing/groupcommit"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
)

// Client sends requests for all transactional ids of one consumer group. Each method makes one
// attempt, which fails with its connection. It is safe for concurrent use.
type Client struct {
	Kgo     *kgo.Client
	Group   string
	Timeout time.Duration
	V2      bool     // The cluster uses transaction version 2 (KIP-890).
	topics  sync.Map // Topic name to *cachedTopic.

	listsTransactions bool // The brokers have ListTransactions, since Kafka 3.0.
	upgrade           upgradeWatch
	slow              slowWatch

	// History is the process's, if several Clients share it.
	History *History

	// producer sends only Produce requests. kgo writes to a broker one request at a time, so others would wait behind them.
	producer       *kgo.Client
	produceVersion int16
	// Window limits the Produce requests in flight.
	Window       *flow.Window
	compression  atomic.Pointer[float64] // The ratio of the last batches.
	lastProduced atomic.Pointer[time.Time]

	// OnThrottle, if set, is called for each Produce response that has a throttle time.
	OnThrottle     func(broker int32, delay time.Duration)
	throttledUntil sync.Map // Broker id to time.Time.

	commits *groupcommit.Queue[plainCommit]
	senders sync.WaitGroup
	closing sync.Mutex // Orders additions to senders before Close waits.

	proofs *coordinatorProofs // Nil unless the Client reads offsets.

	// Coordinators, if set, routes the requests of transactional ids. Set it if their number has no bound.
	Coordinators *kclient.Coordinators
}

// request has no deadline of its own, because that would include the wait behind other requests. The connection ends it if the
// broker stays silent; see dialer.go in package kclient.
func request[R kmsg.Response](ctx context.Context, to kmsg.Requestor, req kmsg.Request) (R, error) {
	resp, err := to.Request(ctx, req)
	typed, _ := resp.(R)
	return typed, WrapError(kmsg.NameForKey(req.Key()), err)
}

// spawn starts a goroutine that Close waits for, unless Close has begun.
func (c *Client) spawn(f func()) bool {
	c.closing.Lock()
	defer c.closing.Unlock()
	if c.Kgo.Context().Err() != nil {
		return false
	}
	c.senders.Go(f)
	return true
}

// Backoff returns the backoff between attempts at one request.
func Backoff() retry.Backoff {
	return retry.Backoff{Min: 5 * time.Millisecond, Max: time.Second}
}
