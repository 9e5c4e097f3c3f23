package faultproxy_test

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/faultproxy"
)

// namedServer sends its one-byte name on each connection, and keeps that open until the client closes it.
func namedServer(t *testing.T, name byte) net.Listener {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go func() {
				defer conn.Close()
				_, _ = conn.Write([]byte{name})
				_, _ = io.Copy(io.Discard, conn)
			}()
		}
	}()
	return listener
}

func newBalancer(t *testing.T, servers ...string) *faultproxy.Balancer {
	b, err := faultproxy.NewBalancer(servers...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Down)
	return b
}

// expectServer connects, and checks which server answers.
func expectServer(t *testing.T, address string, want byte) net.Conn {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	var name [1]byte
	if _, err := conn.Read(name[:]); err != nil || name[0] != want {
		t.Fatalf("server %q answered (%v), want %q", name[0], err, want)
	}
	return conn
}

func TestBalancerRotatesOverServersThatAccept(t *testing.T) {
	first := namedServer(t, 'a')
	b := newBalancer(t, first.Addr().String(), namedServer(t, 'b').Addr().String())
	expectServer(t, b.Address(), 'a')
	expectServer(t, b.Address(), 'b')
	first.Close()
	expectServer(t, b.Address(), 'b')
	b.SetServers(namedServer(t, 'c').Addr().String())
	expectServer(t, b.Address(), 'c')
}

func TestBalancerIsUnreachableBetweenDownAndUp(t *testing.T) {
	b := newBalancer(t, namedServer(t, 'a').Addr().String())
	address := b.Address()
	open := expectServer(t, address, 'a')
	b.Down()
	if _, err := open.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("reading an open connection: %v, want EOF", err)
	}
	if conn, err := net.Dial("tcp", address); err == nil {
		conn.Close()
		t.Error("a new connection was accepted")
	}
	if err := b.Up(); err != nil {
		t.Fatal(err)
	}
	expectServer(t, address, 'a')
}
