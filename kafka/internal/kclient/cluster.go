package kclient

import (
	"errors"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/retry"
)

// cluster is what the clients of a process know about the brokers. It is an option that does nothing, so that it reaches every
// client that is made from the same options.
type cluster struct {
	kgo.Opt
	refusal, unreachable lastFailure
	accepted             atomic.Bool // A connection has succeeded, with its login.
	grown                sync.Map    // Like dialer.grown, for dials and logins.
	loginTurns           sync.Map    // An address to a ctxutil.Mutex.

	mu          sync.Mutex
	connections map[*progressConn]int32 // The open ones that have logged in, and their brokers' ids. A seed's is negative.
	pauses      map[string]*dialPause   // By address.
	listing     listing
	asking      bool // A listing is on its way.
}

// listing has the addresses of the brokers in one Metadata response, and the times of its request and response.
type listing struct {
	addresses       []string
	asked, answered time.Time
}

type dialPause struct {
	backoff retry.Backoff
	cause   error
	until   time.Time
}

// pausedError repeats the failure that has caused a pause.
type pausedError struct{ error }

func (e pausedError) Unwrap() error { return e.error }

func (e pausedError) Error() string {
	return strings.TrimPrefix(e.error.Error(), "unable to dial: dial: ")
}

// FirstFailure returns the failure that has paused the dials if err comes from such a pause, or else err.
func FirstFailure(err error) error {
	if paused, ok := asPaused(err); ok {
		return paused.error
	}
	return err
}

// asPaused also looks into the errors that hide their cause from kgo.
func asPaused(err error) (pausedError, bool) {
	if hidden, ok := errors.AsType[timeoutError](err); ok {
		err = hidden.error
	} else if hidden, ok := errors.AsType[temporaryError](err); ok {
		err = hidden.error
	}
	return errors.AsType[pausedError](err)
}

var errLeftCluster = errors.New("the cluster does not list it")

func newCluster() *cluster {
	return &cluster{Opt: kgo.WithHooks(), connections: map[*progressConn]int32{}, pauses: map[string]*dialPause{}}
}

// ShareBrokers returns options whose clients learn the brokers' addresses and failures from each other, and do not repeat
// each other's warnings.
func ShareBrokers(users []kgo.Opt) []kgo.Opt {
	if clusterIn(users) != nil {
		return users
	}
	return slices.Concat(users, []kgo.Opt{newCluster(), limitLog(users)})
}

func clusterIn(opts []kgo.Opt) *cluster {
	for _, opt := range opts {
		if c, ok := opt.(*cluster); ok {
			return c
		}
	}
	return nil
}

// connected records a login, and ends the pause of the dials to that broker.
func (c *cluster) connected(conn *progressConn, broker kgo.BrokerMetadata) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.pauses, conn.address)
	if !conn.closed.Load() {
		c.connections[conn] = broker.NodeID
	}
}

func (c *cluster) disconnected(conn *progressConn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.connections, conn)
}

// connectedExcept returns the addresses of the other brokers to which the process is connected, or else those of such seeds. An address
// without a connection could belong to another cluster by now.
func (c *cluster) connectedExcept(failed string) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	var brokers, seeds []string
	for conn, id := range c.connections {
		switch {
		case conn.address == failed:
		case id < 0:
			seeds = append(seeds, conn.address)
		default:
			brokers = append(brokers, conn.address)
		}
	}
	if len(brokers) == 0 {
		brokers = seeds
	}
	slices.Sort(brokers)
	return slices.Compact(brokers)
}

func (c *cluster) pauseDials(address string, cause error, timeout time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	pause := c.pauses[address]
	if pause == nil {
		pause = &dialPause{backoff: retry.Backoff{Min: timeout / 8, Max: timeout / 2}}
		c.pauses[address] = pause
	}
	pause.cause = cause
	pause.until = time.Now().Add(pause.backoff.Next())
}

// pauseOf returns nil if the process may dial the address.
func (c *cluster) pauseOf(address string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	pause := c.pauses[address]
	if pause == nil || !time.Now().Before(pause.until) {
		return nil
	}
	if isLoginAnswer(pause.cause) { // The caller must see a wrong password as such.
		return pausedError{pause.cause}
	}
	return &net.OpError{Op: "dial", Err: timeoutError{pausedError{pause.cause}}}
}

func (c *cluster) loginTurn(address string) ctxutil.Mutex {
	turn, _ := c.loginTurns.LoadOrStore(address, make(ctxutil.Mutex, 1))
	return turn.(ctxutil.Mutex)
}

// watch calls abort if a wait for the address lasts longer than usual, and the cluster then does not list that address.
func (c *cluster) watch(address string, usual, timeout time.Duration, abort func()) (stop func()) {
	began := time.Now()
	stopped := make(chan struct{})
	timer := time.AfterFunc(usual, func() {
		for !c.isUnlisted(address, began, timeout) {
			select {
			case <-time.After(timeout / 16):
			case <-stopped:
				return
			}
		}
		abort()
	})
	return func() {
		timer.Stop()
		close(stopped)
	}
}

// isUnlisted reports whether a listing that was requested since the given time lacks the address. If not, it requests the next one, but at
// most one at a time, and only over a client that is connected to another broker. It leaves out the clients that keep a session alive.
func (c *cluster) isUnlisted(address string, since time.Time, timeout time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.listing.asked.After(since) && !slices.Contains(c.listing.addresses, address) {
		return true
	}
	if c.asking || time.Since(c.listing.answered) < timeout/2 {
		return false
	}
	for conn, id := range c.connections {
		if id >= 0 && conn.address != address && !conn.client.retryAll {
			c.asking = true
			go c.ask(conn.client.cl, id)
			break
		}
	}
	return false
}

func (c *cluster) ask(cl *kgo.Client, broker int32) {
	asked := time.Now()
	resp, err := brokersRequest().RequestWith(cl.Context(), cl.Broker(int(broker)))
	c.mu.Lock()
	defer c.mu.Unlock()
	c.asking = false
	if err != nil || len(resp.Brokers) == 0 {
		return
	}
	c.listing = listing{asked: asked, answered: time.Now()}
	for _, broker := range resp.Brokers {
		c.listing.addresses = append(c.listing.addresses, addressOf(kgo.BrokerMetadata{Host: broker.Host, Port: broker.Port}))
	}
}

// brokersRequest asks for no topic.
func brokersRequest() *kmsg.MetadataRequest {
	return &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}
}

func addressOf(broker kgo.BrokerMetadata) string {
	return net.JoinHostPort(broker.Host, strconv.Itoa(int(broker.Port)))
}
