//go:build linux

package cli

import (
	"context"
	"crypto/tls"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// tlsDialer connects to Kafka through link, with the TLS settings that config returns at each dial.
func tlsDialer(link *testutil.Dialer, config func() *tls.Config) kgo.Opt {
	return kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		conn, err := link.DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		secure := config().Clone()
		secure.ServerName, _, _ = net.SplitHostPort(address)
		client := tls.Client(conn, secure)
		if err := client.HandshakeContext(ctx); err != nil {
			conn.Close()
			return nil, err
		}
		return client, nil
	})
}
