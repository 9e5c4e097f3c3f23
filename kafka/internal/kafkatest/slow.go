package kafkatest

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/base/retry"
)

// Delays say how slow healthy brokers are.
type Delays struct {
	Dial    time.Duration // As for a look-up in DNS.
	Login   time.Duration // Of SASLAuthenticate.
	Request time.Duration // Of every request, or only of those with Key.
	Key     *kmsg.Key
	// BlockingLogin is the time for which a login blocks one of three network threads, and so all connections of that thread.
	BlockingLogin time.Duration
}

// Slow delays the connections of a dialer. Like a broker, it serves the requests of a connection one at a time, and also those
// whose client has closed the connection.
type Slow struct {
	Logins atomic.Int64

	ctx     context.Context
	running sync.WaitGroup
	delays  atomic.Pointer[Delays]
	threads [3]chan struct{} // Semaphores.
	dials   atomic.Int64

	mu    sync.Mutex
	conns []net.Conn
}

// NewSlow returns a Slow that closes its connections at the end of the test. Create it before its clients.
func NewSlow(t testing.TB, delays Delays) *Slow {
	ctx, cancel := context.WithCancel(context.Background())
	s := &Slow{ctx: ctx}
	s.Set(delays)
	for i := range s.threads {
		s.threads[i] = make(chan struct{}, 1)
	}
	t.Cleanup(func() {
		cancel()
		s.Disconnect()
		s.running.Wait()
	})
	return s
}

// Set changes the delays of later dials and requests.
func (s *Slow) Set(delays Delays) { s.delays.Store(&delays) }

// Disconnect closes all connections from the brokers' side.
func (s *Slow) Disconnect() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, conn := range s.conns {
		_ = conn.Close()
	}
	s.conns = nil
}

// Dialer returns a Dialer whose connections have the delays.
func (s *Slow) Dialer(dial Dialer) Dialer {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		if err := retry.Sleep(ctx, s.delays.Load().Dial); err != nil {
			return nil, &net.OpError{Op: "dial", Err: err}
		}
		broker, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		client, proxy := net.Pipe()
		s.mu.Lock()
		defer s.mu.Unlock()
		s.conns = append(s.conns, broker, proxy)
		thread := s.threads[s.dials.Add(1)%int64(len(s.threads))]
		requests := make(chan []byte, 1024) // As with a socket's buffer, a write does not wait for the requests before it.
		s.running.Go(func() {
			defer close(requests)
			for request := readFrame(proxy); request != nil; request = readFrame(proxy) {
				requests <- request
			}
		})
		s.running.Go(func() {
			s.serve(requests, thread, broker, proxy)
			_ = broker.Close()
			_ = proxy.Close()
		})
		return client, nil
	}
}

func (s *Slow) serve(requests <-chan []byte, thread chan struct{}, broker, client net.Conn) {
	for request := range requests {
		s.delay(kmsg.Key(binary.BigEndian.Uint16(request[4:])), thread)
		_, _ = broker.Write(request) // If it fails, so does the read.
		response := readFrame(broker)
		if response == nil {
			return
		}
		_, _ = client.Write(response)
	}
}

func (s *Slow) delay(key kmsg.Key, thread chan struct{}) {
	delays := s.delays.Load()
	var blocking, waiting time.Duration
	if delays.Key == nil || *delays.Key == key {
		waiting = delays.Request
	}
	if key == kmsg.SASLAuthenticate {
		s.Logins.Add(1)
		blocking = delays.BlockingLogin
		waiting += delays.Login
	}
	thread <- struct{}{}
	_ = retry.Sleep(s.ctx, blocking)
	<-thread
	_ = retry.Sleep(s.ctx, waiting)
}

// readFrame returns a request or response with its size, or nil after an error.
func readFrame(conn net.Conn) []byte {
	frame := make([]byte, 4)
	if _, err := io.ReadFull(conn, frame); err != nil {
		return nil
	}
	frame = append(frame, make([]byte, binary.BigEndian.Uint32(frame))...)
	if _, err := io.ReadFull(conn, frame[4:]); err != nil {
		return nil
	}
	return frame
}
