//go:build linux

package sqlfence_test

import (
	"net"
	"regexp"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership/fence/fencetest"
)

// proxy loses or holds the requests that end a transaction, and their responses. The server's side stays open until the
// fault is released, as it does in a network partition.
type proxy struct {
	net.Listener
	mu     sync.Mutex
	faults []*fault

	server     atomic.Pointer[string]
	roundTrips atomic.Int32
}

type fault struct {
	skip, times int
	how         fencetest.Failure
	hit         func()
	released    chan struct{}
	inFlight    sync.WaitGroup
}

// The drivers send these as one plain-text packet.
var endOfTransaction = regexp.MustCompile("(commit|rollback|COMMIT|ROLLBACK)\x00$|\x03(COMMIT|ROLLBACK)$")

func newProxy(t testing.TB, server string) *proxy {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	testutil.Must(t, err)
	t.Cleanup(func() { listener.Close() })
	p := &proxy{Listener: listener}
	p.server.Store(&server)
	go func() {
		for client, err := p.Accept(); err == nil; client, err = p.Accept() {
			go p.serve(client, *p.server.Load())
		}
	}()
	return p
}

func (p *proxy) strike(nth, times int, how fencetest.Failure) *fencetest.Strike {
	hit := make(chan struct{})
	f := &fault{skip: nth - 1, times: times, how: how, hit: sync.OnceFunc(func() { close(hit) }), released: make(chan struct{})}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.faults = append(p.faults, f)
	return &fencetest.Strike{Hit: hit, Release: sync.OnceFunc(func() {
		p.mu.Lock()
		f.times = 0
		p.mu.Unlock()
		close(f.released)
		f.inFlight.Wait()
	})}
}

func (p *proxy) match(request []byte) *fault {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, f := range p.faults {
		if f.times == 0 || !endOfTransaction.Match(request) {
			continue
		}
		if f.skip--; f.skip < 0 {
			f.times--
			f.inFlight.Add(1)
			return f
		}
	}
	return nil
}

// packets reads conn until it fails. stop closes conn.
func packets(conn net.Conn) (_ <-chan []byte, stop func()) {
	out := make(chan []byte)
	go func() {
		defer close(out)
		for {
			buffer := make([]byte, 4096)
			n, err := conn.Read(buffer)
			if err != nil {
				return
			}
			out <- buffer[:n]
		}
	}()
	return out, func() {
		conn.Close()
		for range out {
		}
	}
}

func (p *proxy) serve(client net.Conn, address string) {
	requests, stop := packets(client)
	defer stop()
	server, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	responses, stop := packets(server)
	defer stop()
	asked := false
	for open := true; open; {
		var packet []byte
		select {
		case packet, open = <-responses:
			if asked {
				p.roundTrips.Add(1)
			}
			asked = false
			_, _ = client.Write(packet)
		case packet, open = <-requests:
			asked = true
			if f := p.match(packet); f == nil {
				_, _ = server.Write(packet)
			} else if packet = f.apply(server, packet, responses); packet != nil {
				_, _ = client.Write(packet)
			} else {
				return
			}
		}
	}
}

// apply returns the response to deliver, or nil.
func (f *fault) apply(server net.Conn, request []byte, responses <-chan []byte) (response []byte) {
	defer f.inFlight.Done()
	send := func() []byte {
		_, _ = server.Write(request)
		return <-responses
	}
	switch f.how {
	case fencetest.LoseAnswer:
		send()
	case fencetest.HoldAnswer:
		response = send()
	}
	f.hit()
	<-f.released
	if f.how == fencetest.HoldRequest {
		response = send()
	}
	return response
}
