//go:build linux

package kafka_test

import (
	"bufio"
	"context"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/base/retry"
)

// replicatedWriteTime is the least time of a replicated write through a slowDialer.
const replicatedWriteTime = 200 * time.Millisecond

// replicatedWrites are the requests that wait for replicas, unless the broker refuses them.
var replicatedWrites = []string{
	"Produce", "OffsetCommit", "InitProducerID", "AddPartitionsToTxn", "AddOffsetsToTxn", "TxnOffsetCommit", "EndTxn",
}

// slowDialer makes real brokers look slow to its clients. Like a broker, it serves the requests of a connection one at a time,
// so their delays add up. A request that a client has written reaches the broker even if the client closes the connection.
type slowDialer struct {
	protocol *faultproxy.Kafka
	ctx      context.Context
	running  sync.WaitGroup

	mu       sync.Mutex
	affected []string // The addresses of the brokers that have the delay.
	delay    time.Duration
	end      time.Time
}

// newSlowDialer returns a dialer that closes its connections at the end of the test. Create it before its clients.
func newSlowDialer(t testing.TB) *slowDialer {
	ctx, cancel := context.WithCancel(context.Background())
	d := &slowDialer{protocol: faultproxy.NewKafka(), ctx: ctx}
	t.Cleanup(func() {
		cancel()
		d.running.Wait()
	})
	return d
}

// addDelay delays each request to the affected brokers. At end, the requests that are waiting go on at once, so that the time
// of a recovery does not depend on when a client sent its last request.
func (d *slowDialer) addDelay(affected []string, delay time.Duration, end time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.affected, d.delay, d.end = affected, delay, end
}

func (d *slowDialer) delayOf(address string) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !slices.Contains(d.affected, address) {
		return 0
	}
	return min(d.delay, time.Until(d.end))
}

func (d *slowDialer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	broker, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	client, proxy := net.Pipe()
	open, closeBoth := context.WithCancel(d.ctx)
	context.AfterFunc(open, func() {
		_ = broker.Close()
		_ = proxy.Close()
	})
	requests := make(chan []byte, 1024) // As with a socket's buffer, a write does not wait for the requests before it.
	d.running.Go(func() { d.receive(open, proxy, requests) })
	d.running.Go(func() {
		defer closeBoth()
		d.serve(open, address, requests, broker, proxy)
	})
	return client, nil
}

func (d *slowDialer) receive(ctx context.Context, client net.Conn, requests chan<- []byte) {
	defer close(requests)
	for in := bufio.NewReader(client); ; {
		frame, err := d.protocol.ReadFrame(in)
		if err != nil {
			return
		}
		select {
		case requests <- frame:
		case <-ctx.Done():
			return
		}
	}
}

// serve needs a response to each request, so it does not support a Produce without acknowledgement.
func (d *slowDialer) serve(ctx context.Context, address string, requests <-chan []byte, broker, client net.Conn) {
	responses := bufio.NewReader(broker)
	for frame := range requests {
		if retry.Sleep(ctx, d.delayOf(address)) != nil {
			return
		}
		sent := time.Now()
		if _, err := broker.Write(frame); err != nil {
			return
		}
		response, err := d.protocol.ReadFrame(responses)
		if err != nil {
			return
		}
		request := d.protocol.Request(frame)
		if slices.Contains(replicatedWrites, request.Op) && d.protocol.Response(request, response).Applied {
			_ = retry.Sleep(ctx, replicatedWriteTime-time.Since(sent))
		}
		_, _ = client.Write(response) // The remaining requests are served even if the client has gone.
	}
}
