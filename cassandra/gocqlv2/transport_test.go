package gocqlv2

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	v2 "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/drivers/tlsfiles"
	"github.com/tenure-go/tenure/internal/testing/drivertest"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

// identity is a self-signed certificate, which is also its own CA.
type identity struct {
	certPath, keyPath string
	certificate       tls.Certificate
	pool              *x509.CertPool
}

func newIdentity(t *testing.T, template x509.Certificate) identity {
	template.NotAfter = time.Now().Add(time.Hour)
	public, private, err := ed25519.GenerateKey(nil)
	testutil.Must(t, err)
	cert, err := x509.CreateCertificate(rand.Reader, &template, &template, public, private)
	testutil.Must(t, err)
	key, err := x509.MarshalPKCS8PrivateKey(private)
	testutil.Must(t, err)
	save := func(kind string, der []byte) string {
		path := filepath.Join(t.TempDir(), "file.pem")
		testutil.Must(t, os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600))
		return path
	}
	id := identity{certPath: save("CERTIFICATE", cert), keyPath: save("PRIVATE KEY", key), pool: x509.NewCertPool()}
	id.certificate, err = tls.LoadX509KeyPair(id.certPath, id.keyPath)
	testutil.Must(t, err)
	id.pool.AddCert(id.certificate.Leaf)
	return id
}

// serveTLS puts TLS in front of a fake node, and returns a dialer that reaches it whatever the address is.
func serveTLS(t *testing.T, config *tls.Config) v2.Dialer {
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	fake := cqlfake.Start(t, cqlfake.Options{})
	listener, err := tls.Listen("tcp", "127.0.0.1:0", config)
	testutil.Must(t, err)
	t.Cleanup(func() { listener.Close() })
	running.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			node, err := fake.DialContext(context.Background(), "tcp", fake.Node(0).Address())
			if err != nil {
				client.Close()
				continue
			}
			running.Go(func() { forward(node, client) })
			running.Go(func() { forward(client, node) })
		}
	})
	return fixedDialer(listener.Addr().String())
}

func forward(to, from net.Conn) {
	_, _ = io.Copy(to, from)
	to.Close()
}

type fixedDialer string

func (d fixedDialer) DialContext(ctx context.Context, network, _ string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, network, string(d))
}

// tlsDialer is a HostDialer that sets up TLS itself.
type tlsDialer struct {
	dialer v2.Dialer
	config *tls.Config
}

func (d tlsDialer) DialHost(ctx context.Context, host *v2.HostInfo) (*v2.DialedHost, error) {
	conn, err := d.dialer.DialContext(ctx, "tcp", host.ConnectAddressAndPort())
	if err != nil {
		return nil, err
	}
	return v2.WrapTLS(ctx, conn, host.HostnameAndPort(), d.config)
}

// Each case must succeed or fail in the same way with driver v2 itself and with the converted configuration.
func TestTLS(t *testing.T) {
	byAddress := newIdentity(t, x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1), net.IPv6loopback}})
	byName := newIdentity(t, x509.Certificate{DNSNames: []string{"localhost"}})
	client := newIdentity(t, x509.Certificate{})
	for name, c := range map[string]struct {
		server      identity
		needsClient bool
		options     *v2.SslOptions
		hostDialer  *tls.Config
		connects    bool
	}{
		"no TLS":                    {server: byAddress},
		"no verification":           {server: byAddress, options: &v2.SslOptions{}, connects: true},
		"verification off":          {server: byAddress, options: &v2.SslOptions{Config: &tls.Config{InsecureSkipVerify: true}}, connects: true},
		"verification forced":       {server: byAddress, options: &v2.SslOptions{Config: &tls.Config{InsecureSkipVerify: true}, EnableHostVerification: true}},
		"a Config verifies":         {server: byAddress, options: &v2.SslOptions{Config: &tls.Config{RootCAs: byName.pool}}},
		"CaPath":                    {server: byAddress, options: &v2.SslOptions{CaPath: byAddress.certPath, EnableHostVerification: true}, connects: true},
		"CaPath adds to RootCAs":    {server: byAddress, options: &v2.SslOptions{CaPath: byName.certPath, Config: &tls.Config{RootCAs: byAddress.pool.Clone()}}, connects: true},
		"wrong CA":                  {server: byAddress, options: &v2.SslOptions{CaPath: byName.certPath, EnableHostVerification: true}},
		"certificate for name only": {server: byName, options: &v2.SslOptions{CaPath: byName.certPath, EnableHostVerification: true}},
		"ServerName":                {server: byName, options: &v2.SslOptions{Config: &tls.Config{RootCAs: byName.pool, ServerName: "localhost"}}, connects: true},
		"wrong ServerName":          {server: byName, options: &v2.SslOptions{Config: &tls.Config{RootCAs: byName.pool, ServerName: "other"}}},
		"client certificate":        {server: byAddress, needsClient: true, options: &v2.SslOptions{CertPath: client.certPath, KeyPath: client.keyPath}, connects: true},
		"no client certificate":     {server: byAddress, needsClient: true, options: &v2.SslOptions{}},
		"HostDialer":                {server: byAddress, hostDialer: &tls.Config{RootCAs: byAddress.pool}, connects: true},
		"HostDialer before SslOpts": {server: byAddress, hostDialer: &tls.Config{RootCAs: byName.pool}, options: &v2.SslOptions{}},
	} {
		t.Run(name, func(t *testing.T) {
			server := &tls.Config{Certificates: []tls.Certificate{c.server.certificate}, ClientCAs: client.pool}
			if c.needsClient {
				server.ClientAuth = tls.RequireAndVerifyClientCert
			}
			cluster := v2.NewCluster("localhost")
			cluster.ProtoVersion = protocolVersion
			cluster.DisableInitialHostLookup = true
			cluster.Dialer = serveTLS(t, server)
			cluster.SslOpts = c.options
			if c.hostDialer != nil {
				cluster.HostDialer = tlsDialer{cluster.Dialer, c.hostDialer}
			}
			if _, err := tryConnect(t, cluster); (err == nil) != c.connects {
				t.Errorf("converted: %v", err)
			}
			plain, err := cluster.CreateSession()
			if err == nil {
				plain.Close()
			}
			if (err == nil) != c.connects {
				t.Errorf("driver v2: %v", err)
			}
		})
	}
}

// Driver v2 itself ignores the CA in these cases.
func TestCAVerifiesTheChainWithoutTheName(t *testing.T) {
	server := newIdentity(t, x509.Certificate{})
	other := newIdentity(t, x509.Certificate{})
	for name, options := range map[string]func(ca identity) *v2.SslOptions{
		"CaPath": func(ca identity) *v2.SslOptions { return &v2.SslOptions{CaPath: ca.certPath} },
		"RootCAs": func(ca identity) *v2.SslOptions {
			return &v2.SslOptions{Config: &tls.Config{RootCAs: ca.pool, InsecureSkipVerify: true}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			cluster := v2.NewCluster("127.0.0.1")
			cluster.DisableInitialHostLookup = true
			cluster.Dialer = serveTLS(t, &tls.Config{Certificates: []tls.Certificate{server.certificate}})
			cluster.SslOpts = options(other)
			if _, err := tryConnect(t, cluster); err == nil || !strings.Contains(err.Error(), "unknown authority") {
				t.Errorf("with another CA: %v", err)
			}
			cluster.SslOpts = options(server)
			connect(t, cluster)
		})
	}
}

func TestTLSFilesAreReadForEachConnection(t *testing.T) {
	server := newIdentity(t, x509.Certificate{DNSNames: []string{"cassandra"}})
	former := newIdentity(t, x509.Certificate{})
	cluster := v2.NewCluster("127.0.0.1")
	cluster.Dialer = serveTLS(t, &tls.Config{Certificates: []tls.Certificate{server.certificate}})
	cluster.SslOpts = &v2.SslOptions{CaPath: former.certPath, Config: &tls.Config{ServerName: "cassandra"}}
	dialer := convert(t, cluster).HostDialer
	dial := func() error {
		dialed, err := dialer.DialHost(t.Context(), drivertest.Host(1))
		if err == nil {
			dialed.Conn.Close()
		}
		return err
	}
	if dial() == nil {
		t.Error("the former CA accepts the node")
	}
	testutil.Must(t, os.Rename(server.certPath, former.certPath))
	testutil.Must(t, dial())
	testutil.Must(t, os.Remove(former.certPath))
	testutil.Must(t, dial())
}

func TestTLSFilesAreReadAsEditorsSaveThem(t *testing.T) {
	server := newIdentity(t, x509.Certificate{})
	client := newIdentity(t, x509.Certificate{})
	for editor, save := range testutil.Editors {
		t.Run(editor, func(t *testing.T) {
			// join saves each file as the editor does, and joins the results.
			join := func(paths ...string) string {
				var content string
				for _, path := range paths {
					text, err := os.ReadFile(path)
					testutil.Must(t, err)
					content += save(string(text))
				}
				joined := filepath.Join(t.TempDir(), "file.pem")
				testutil.Must(t, os.WriteFile(joined, []byte(content), 0o600))
				return joined
			}
			cluster := v2.NewCluster("127.0.0.1")
			cluster.DisableInitialHostLookup = true
			cluster.Dialer = serveTLS(t, &tls.Config{
				Certificates: []tls.Certificate{server.certificate},
				ClientAuth:   tls.RequireAndVerifyClientCert,
				ClientCAs:    client.pool,
			})
			cluster.SslOpts = &v2.SslOptions{CaPath: join(client.certPath, server.certPath), CertPath: join(client.certPath), KeyPath: join(client.keyPath)}
			connect(t, cluster)
		})
	}
}

func TestTheCallersTLSIsUnchanged(t *testing.T) {
	own := newIdentity(t, x509.Certificate{})
	other := newIdentity(t, x509.Certificate{})
	config := &tls.Config{InsecureSkipVerify: true, RootCAs: own.pool.Clone(), Certificates: make([]tls.Certificate, 0, 1)}
	options := &v2.SslOptions{Config: config, CaPath: other.certPath, CertPath: other.certPath, KeyPath: other.keyPath, EnableHostVerification: true}
	convert(t, &v2.ClusterConfig{SslOpts: options})
	if !config.InsecureSkipVerify || !config.RootCAs.Equal(own.pool) || config.Certificates[:1][0].Leaf != nil {
		t.Error("the tls.Config has changed")
	}
}

func TestUnusableCAIsRefused(t *testing.T) {
	for _, path := range []string{filepath.Join(t.TempDir(), "missing"), "doc.go"} {
		_, err := ClusterConfig(&v2.ClusterConfig{SslOpts: &v2.SslOptions{CaPath: path}})
		wantError(t, err, ownership.ErrInvalid, "SslOpts.CaPath")
	}
}

// The drivers add CaPath to the caller's pool in CreateSession, which may run while a converted session dials.
func TestLaterChangeOfTheCallersPoolIsNotRead(t *testing.T) {
	ca := newIdentity(t, x509.Certificate{})
	pool := x509.NewCertPool()
	files, err := tlsfiles.SslOptions{CaPath: ca.certPath, Config: &tls.Config{RootCAs: pool}}.Load()
	testutil.Must(t, err)
	later, err := os.ReadFile(newIdentity(t, x509.Certificate{}).certPath)
	testutil.Must(t, err)

	pool.AppendCertsFromPEM(later)

	if !files.Config().RootCAs.Equal(ca.pool) {
		t.Error("a dial has read the caller's pool again")
	}
}
