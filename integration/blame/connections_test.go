//go:build linux

package blame_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"database/sql"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/gocql/gocql"
	"github.com/jackc/pgx/v5"
	"github.com/redis/go-redis/v9"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/records/blame"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

const callTimeout = time.Second

// serve answers each connection, and then closes it without a reset.
func serve(t *testing.T, answer func(net.Conn)) (address string) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	testutil.Must(t, err)
	t.Cleanup(func() { listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go func() {
				defer conn.Close()
				_ = conn.SetDeadline(time.Now().Add(callTimeout))
				answer(conn)
				_ = conn.(*net.TCPConn).CloseWrite()
				_, _ = io.Copy(io.Discard, conn)
			}()
		}
	}()
	return listener.Addr().String()
}

func download(transport *http.Transport, address string) error {
	defer transport.CloseIdleConnections()
	response, err := (&http.Client{Transport: transport, Timeout: callTimeout}).Get(address)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	return errorOf(io.ReadAll(response.Body))
}

// caller makes one call, with TLS unless secure is nil.
type caller func(ctx context.Context, address string, secure *tls.Config) error

func throughProxy(scheme string) caller {
	return func(_ context.Context, address string, _ *tls.Config) error {
		return download(&http.Transport{Proxy: http.ProxyURL(&url.URL{Scheme: scheme, Host: address})}, "https://"+address)
	}
}

var callers = map[string]caller{
	"tls": func(ctx context.Context, address string, secure *tls.Config) error {
		conn, err := (&tls.Dialer{Config: secure}).DialContext(ctx, "tcp", address)
		if err != nil {
			return err
		}
		defer conn.Close()
		return errorOf(conn.Read(make([]byte, 1)))
	},
	"https": func(_ context.Context, address string, secure *tls.Config) error {
		return download(&http.Transport{TLSClientConfig: secure}, "https://"+address)
	},
	"http": func(_ context.Context, address string, _ *tls.Config) error {
		return download(&http.Transport{}, "http://"+address)
	},
	"http proxy":  throughProxy("http"),
	"socks proxy": throughProxy("socks5"),
	"redis": func(ctx context.Context, address string, secure *tls.Config) error {
		client := redis.NewClient(&redis.Options{Addr: address, TLSConfig: secure, MaxRetries: -1, DialerRetries: 1})
		defer client.Close()
		return client.Ping(ctx).Err()
	},
	"kgo": func(ctx context.Context, address string, secure *tls.Config) error {
		client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.DialTLSConfig(secure), kgo.DisableClientMetrics())
		if err != nil {
			return err
		}
		defer client.Close()
		return client.Ping(ctx)
	},
	"gocql": func(_ context.Context, address string, secure *tls.Config) error {
		config := gocql.NewCluster(address)
		if secure != nil {
			config.SslOpts = &gocql.SslOptions{Config: secure, EnableHostVerification: true}
		}
		return errorOf(config.CreateSession())
	},
	"pgx": func(ctx context.Context, address string, _ *tls.Config) error {
		return errorOf(pgx.Connect(ctx, "postgres://user@"+address+"/db?sslmode=verify-full"))
	},
	"pq": func(ctx context.Context, address string, _ *tls.Config) error {
		db, err := sql.Open("postgres", "postgres://user@"+address+"/db?sslmode=verify-ca")
		if err != nil {
			return err
		}
		defer db.Close()
		return db.PingContext(ctx)
	},
	"mysql": func(ctx context.Context, address string, secure *tls.Config) error {
		connector, err := mysql.NewConnector(&mysql.Config{Net: "tcp", Addr: address, TLS: secure, Logger: &mysql.NopLogger{}})
		if err != nil {
			return err
		}
		return errorOf(connector.Connect(ctx))
	},
}

func TestFaultyConnectionsAreOutages(t *testing.T) {
	issuer := httptest.NewTLSServer(nil)
	issuer.Close()
	roots := x509.NewCertPool()
	roots.AddCert(issuer.Certificate())
	afterExpiry := func() time.Time { return issuer.Certificate().NotAfter.Add(time.Hour) }
	handshake := func(conn net.Conn) {
		config := &tls.Config{Certificates: issuer.TLS.Certificates, MinVersion: tls.VersionTLS13, ClientAuth: tls.RequireAnyClientCert}
		_ = tls.Server(conn, config).Handshake()
	}
	reply := func(text string) func(net.Conn) {
		return func(conn net.Conn) {
			_, _ = conn.Read(make([]byte, 4096))
			_, _ = io.WriteString(conn, text)
		}
	}
	postgres := func(conn net.Conn) {
		reply("S")(conn)
		handshake(conn)
	}
	const brokenBody = "\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n"
	var calls sync.WaitGroup
	defer calls.Wait()
	for fault, c := range map[string]struct {
		server func(net.Conn)
		secure *tls.Config
		only   string // A prefix of the callers' names.
	}{
		"expired":                   {server: handshake, secure: &tls.Config{RootCAs: roots, Time: afterExpiry}},
		"unknown authority":         {server: handshake, secure: &tls.Config{RootCAs: x509.NewCertPool()}},
		"other name":                {server: handshake, secure: &tls.Config{RootCAs: roots, ServerName: "other.test"}},
		"old version":               {server: handshake, secure: &tls.Config{RootCAs: roots, MaxVersion: tls.VersionTLS12}},
		"no client certificate":     {server: handshake, secure: &tls.Config{RootCAs: roots}},
		"TLS only at the server":    {server: handshake},
		"TLS only at the client":    {server: reply("HTTP/1.1 407 Proxy Authentication Required" + brokenBody), secure: &tls.Config{}},
		"gateway":                   {server: reply("HTTP/1.1 502 Bad Gateway" + brokenBody)},
		"other protocol":            {server: reply("SSH-2.0-OpenSSH\r\n")},
		"closed":                    {server: func(net.Conn) {}},
		"certificate of PostgreSQL": {server: postgres, only: "p"},
	} {
		address := serve(t, c.server)
		for name, call := range callers {
			if !strings.HasPrefix(name, c.only) {
				continue
			}
			calls.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), 2*callTimeout)
				defer cancel()
				err := call(ctx, address, c.secure.Clone())
				if err == nil || causeOf(err) != blame.Outage {
					t.Errorf("%s, %s: no outage: %T: %v", fault, name, err, err)
				} else if causeOf(fmt.Errorf("calling: %v", err)) != blame.Outage {
					t.Errorf("%s, %s: no outage without its type: %v", fault, name, err)
				}
			})
		}
	}
}
