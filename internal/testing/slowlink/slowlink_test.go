package slowlink

import (
	"context"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func dialEcho(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	go func() { _, _ = io.Copy(server, server) }()
	return client, nil
}

func TestConnectionsShareTheBandwidth(t *testing.T) {
	for singleQueue, wantPing := range map[bool]time.Duration{false: 100 * time.Millisecond, true: 2100 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			link := New(t, Config{RoundTrip: 100 * time.Millisecond, Rate: 1e6, SingleQueue: singleQueue})
			bulk, err := link.Dialer(dialEcho)(t.Context(), "", "")
			testutil.Must(t, err)
			ping, err := link.Dialer(dialEcho)(t.Context(), "", "")
			testutil.Must(t, err)
			began := time.Now()
			wantEcho := func(conn net.Conn, bytes int64, want time.Duration) {
				_, err := io.CopyN(io.Discard, conn, bytes)
				testutil.Must(t, err)
				if took := time.Since(began).Round(100 * time.Millisecond); took != want {
					t.Errorf("SingleQueue %v: %d bytes took %v, want %v", singleQueue, bytes, took, want)
				}
			}
			_, _ = bulk.Write(make([]byte, 2e6))
			synctest.Wait()
			_, _ = ping.Write([]byte{0})
			wantEcho(ping, 1, wantPing)
			wantEcho(bulk, 2e6, 2100*time.Millisecond)
			if link.Sent() != 2e6+1 || link.Received() != 2e6+1 || link.Connections() != 2 {
				t.Errorf("sent %d and received %d bytes on %d connections", link.Sent(), link.Received(), link.Connections())
			}
		})
	}
}

func TestNewRoundTripAppliesToOpenConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		link := New(t, Config{})
		conn, err := link.Dialer(dialEcho)(t.Context(), "", "")
		testutil.Must(t, err)
		for _, want := range []time.Duration{time.Second, time.Millisecond} {
			link.SetRoundTrip(want)
			began := time.Now()
			_, _ = conn.Write([]byte{0})
			_, err := io.CopyN(io.Discard, conn, 1)
			testutil.Must(t, err)
			if took := time.Since(began); took != want {
				t.Errorf("the echo took %v, want %v", took, want)
			}
		}
	})
}
