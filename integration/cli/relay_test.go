//go:build linux

package cli

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/testing/slowlink"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// relay lets a test cut one process off. It listens on another port of each server's loopback address, and replaces
// the ports that the servers advertise.
type relay struct {
	hosts    string
	cut      atomic.Bool
	requests atomic.Int64
}

func newRelay(t testing.TB, backend string, hosts []string) *relay {
	return newRelayOver(t, backend, hosts, new(net.Dialer).DialContext)
}

// newRelayOver reaches the servers with dial.
func newRelayOver(t testing.TB, backend string, hosts []string, dial slowlink.Dial) *relay {
	r, port, protocol := &relay{}, uint16(9042), faultproxy.Protocol(faultproxy.NewCQL())
	if backend == "kafka" {
		port, protocol = 9092, faultproxy.NewKafka()
	}
	var listeners []net.Listener
	var relayPort uint16
	prefixes := []string{"\x00\x00\x00\x04"} // In CQL a length precedes the port, and in Kafka the host.
	for _, host := range hosts {
		host, _, _ = strings.Cut(host, ":")
		address, _ := netip.ParseAddr(host)
		if !address.IsLoopback() {
			t.Skip("left out: the relay needs servers on loopback addresses")
		}
		l, err := net.Listen("tcp", netip.AddrPortFrom(address, relayPort).String())
		testutil.Must(t, err)
		t.Cleanup(func() { l.Close() })
		relayPort = l.Addr().(*net.TCPAddr).AddrPort().Port()
		listeners, prefixes, r.hosts = append(listeners, l), append(prefixes, host), r.hosts+" "+l.Addr().String()
	}
	forward := func(from, to net.Conn, count *atomic.Int64) {
		defer to.Close()
		context.AfterFunc(t.Context(), func() { from.Close() })
		for frames := bufio.NewReader(from); ; {
			frame, err := protocol.ReadFrame(frames)
			if err != nil {
				return
			}
			count.Add(1)
			for _, p := range prefixes {
				frame = bytes.ReplaceAll(frame, binary.BigEndian.AppendUint32([]byte(p), uint32(port)), binary.BigEndian.AppendUint32([]byte(p), uint32(relayPort)))
			}
			if !r.cut.Load() {
				to.Write(frame)
			}
		}
	}
	for _, l := range listeners {
		go func() {
			for client, err := l.Accept(); err == nil; client, err = l.Accept() {
				go func() {
					address := net.TCPAddr{IP: l.Addr().(*net.TCPAddr).IP, Port: int(port)}
					server, err := dial(t.Context(), "tcp", address.String())
					if err != nil {
						client.Close()
						return
					}
					go forward(client, server, &r.requests)
					forward(server, client, new(atomic.Int64))
				}()
			}
		}()
	}
	return r
}
