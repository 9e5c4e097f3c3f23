package cassandra

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"io"
	"log"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/testing/drivertest"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// certify returns a certificate without a host's name, followed by those of its issuers. Without an issuer it is self-signed.
func certify(t *testing.T, name string, issuer *tls.Certificate, expiry time.Time) *tls.Certificate {
	public, private, err := ed25519.GenerateKey(nil)
	testutil.Must(t, err)
	template := &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotAfter: expiry, IsCA: name != "node", BasicConstraintsValid: true}
	if issuer == nil {
		issuer = &tls.Certificate{Leaf: template, PrivateKey: private}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, issuer.Leaf, public, issuer.PrivateKey)
	testutil.Must(t, err)
	leaf, err := x509.ParseCertificate(der)
	testutil.Must(t, err)
	return &tls.Certificate{Certificate: slices.Concat([][]byte{der}, issuer.Certificate), PrivateKey: private, Leaf: leaf}
}

func saveCA(t *testing.T, path string, ca *tls.Certificate) string {
	testutil.Must(t, os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.Leaf.Raw}), 0o600))
	return path
}

// tlsNode is a node behind TLS that asks for a password. As a Dialer, it reaches that node whatever the address is.
type tlsNode struct {
	fake        *cqlfake.Cluster
	listener    net.Listener
	certificate atomic.Pointer[tls.Certificate]
	passwords   *cqlfake.Injection
	client      atomic.Pointer[x509.Certificate] // The last one that a client has presented.
}

func startTLSNode(t *testing.T, certificate *tls.Certificate) *tlsNode {
	n := &tlsNode{fake: cqlfake.Start(t, cqlfake.Options{Users: map[string]string{"app": "secret"}})}
	n.certificate.Store(certificate)
	n.passwords = n.fake.Inject(cqlfake.Fault{Kind: cqlfake.KindAuth, Times: -1})
	current := func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return n.certificate.Load(), nil }
	noteClient := func(state tls.ConnectionState) error {
		if len(state.PeerCertificates) > 0 {
			n.client.Store(state.PeerCertificates[0])
		}
		return nil
	}
	var err error
	n.listener, err = tls.Listen("tcp", "127.0.0.1:0", &tls.Config{GetCertificate: current, ClientAuth: tls.RequestClientCert, VerifyConnection: noteClient})
	testutil.Must(t, err)
	t.Cleanup(func() { n.listener.Close() })
	go n.serve()
	return n
}

func (n *tlsNode) serve() {
	forward := func(to, from net.Conn) {
		_, _ = io.Copy(to, from)
		to.Close()
	}
	for client, err := n.listener.Accept(); err == nil; client, err = n.listener.Accept() {
		node, err := n.fake.DialContext(context.Background(), "tcp", n.fake.Node(0).Address())
		if err != nil {
			client.Close()
			continue
		}
		go forward(node, client)
		go forward(client, node)
	}
}

func (n *tlsNode) DialContext(ctx context.Context, network, _ string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, network, n.listener.Addr().String())
}

func (n *tlsNode) clusterConfig(options *gocql.SslOptions) *gocql.ClusterConfig {
	cluster := n.fake.ClusterConfig()
	cluster.Dialer = n
	cluster.SslOpts = options
	cluster.Logger = log.New(io.Discard, "", 0)
	return cluster
}

// waysToConnect open a session and close it.
var waysToConnect = map[string]func(context.Context, *gocql.ClusterConfig) error{
	"Open": func(ctx context.Context, cluster *gocql.ClusterConfig) error {
		client, err := Open(ctx, cluster, developmentConfig())
		return errors.Join(err, client.Close(ctx))
	},
	"Connect": func(ctx context.Context, cluster *gocql.ClusterConfig) error {
		return closeSession(Connect(ctx, cluster, developmentConfig()))
	},
	"Configure": func(_ context.Context, cluster *gocql.ClusterConfig) error {
		if err := Configure(cluster, developmentConfig()); err != nil {
			return err
		}
		return closeSession(cluster.CreateSession())
	},
}

func closeSession(s *gocql.Session, err error) error {
	if err == nil {
		s.Close()
	}
	return err
}

func TestCAVerifiesTheChain(t *testing.T) {
	tomorrow := time.Now().Add(24 * time.Hour)
	ca := certify(t, "CA", nil, tomorrow)
	trusted := certify(t, "node", ca, tomorrow)
	unrelated := certify(t, "node", certify(t, "CA", nil, tomorrow), tomorrow)
	selfSigned := certify(t, "node", nil, tomorrow)
	path := saveCA(t, filepath.Join(t.TempDir(), "ca"), ca)
	pool := x509.NewCertPool()
	pool.AddCert(ca.Leaf)
	withConfig := func(config *tls.Config) gocql.SslOptions {
		config.InsecureSkipVerify = true
		return gocql.SslOptions{CaPath: path, Config: config}
	}
	const unknown = "certificate signed by unknown authority"
	pinned := errors.New("not the pinned certificate")

	for name, test := range map[string]struct {
		node    *tls.Certificate
		options gocql.SslOptions
		refusal string
	}{
		"another CA":            {unrelated, gocql.SslOptions{CaPath: path}, unknown},
		"self-signed":           {selfSigned, gocql.SslOptions{CaPath: path}, unknown},
		"expired":               {certify(t, "node", ca, time.Unix(1, 0)), gocql.SslOptions{CaPath: path}, "expired"},
		"issued by a node":      {certify(t, "node", trusted, tomorrow), gocql.SslOptions{CaPath: path}, unknown},
		"InsecureSkipVerify":    {unrelated, withConfig(&tls.Config{}), unknown},
		"RootCAs":               {unrelated, gocql.SslOptions{Config: &tls.Config{RootCAs: pool, InsecureSkipVerify: true}}, unknown},
		"lenient check":         {unrelated, withConfig(&tls.Config{VerifyConnection: func(tls.ConnectionState) error { return nil }}), unknown},
		"VerifyConnection":      {trusted, withConfig(&tls.Config{VerifyConnection: func(tls.ConnectionState) error { return pinned }}), pinned.Error()},
		"VerifyPeerCertificate": {trusted, withConfig(&tls.Config{VerifyPeerCertificate: func([][]byte, [][]*x509.Certificate) error { return pinned }}), pinned.Error()},
		"own clock":             {trusted, withConfig(&tls.Config{Time: func() time.Time { return tomorrow.Add(time.Hour) }}), "expired"},
		"host verification":     {trusted, gocql.SslOptions{CaPath: path, EnableHostVerification: true}, "doesn't contain any IP SANs"},

		"no name":               {trusted, gocql.SslOptions{CaPath: path}, ""},
		"no name, with RootCAs": {trusted, gocql.SslOptions{Config: &tls.Config{RootCAs: pool, InsecureSkipVerify: true, ServerName: "other"}}, ""},
		"intermediate CA":       {certify(t, "node", certify(t, "intermediate", ca, tomorrow), tomorrow), gocql.SslOptions{CaPath: path}, ""},
		"own certificate as CA": {selfSigned, gocql.SslOptions{CaPath: saveCA(t, path+".node", selfSigned)}, ""},
		"no CA":                 {unrelated, gocql.SslOptions{}, ""},
	} {
		for way, connect := range waysToConnect {
			t.Run(name+"/"+way, func(t *testing.T) {
				node := startTLSNode(t, test.node)
				err := connect(t.Context(), node.clusterConfig(&test.options))
				if test.refusal == "" {
					testutil.Must(t, err)
				} else if err == nil || !strings.Contains(err.Error(), test.refusal) {
					t.Errorf("got %v, want %q", err, test.refusal)
				}
				if sent := node.passwords.Hits(); (sent > 0) != (test.refusal == "") {
					t.Errorf("the password was sent %d times", sent)
				}
			})
		}
	}
}

func TestChainIsVerifiedWithTheRotatedCA(t *testing.T) {
	tomorrow := time.Now().Add(24 * time.Hour)
	former, next := certify(t, "former", nil, tomorrow), certify(t, "next", nil, tomorrow)
	path := saveCA(t, filepath.Join(t.TempDir(), "ca"), former)
	node := startTLSNode(t, nil)
	cluster := node.clusterConfig(&gocql.SslOptions{CaPath: path})
	testutil.Must(t, Configure(cluster, developmentConfig()))
	dial := func(issuer *tls.Certificate, isTrusted bool) {
		t.Helper()
		node.certificate.Store(certify(t, "node", issuer, tomorrow))
		dialed, err := cluster.HostDialer.DialHost(t.Context(), drivertest.Host(1))
		if err == nil {
			dialed.Conn.Close()
		}
		if (err == nil) != isTrusted {
			t.Errorf("a node of the %s CA: %v", issuer.Leaf.Subject.CommonName, err)
		}
	}
	dial(former, true)
	dial(next, false)
	saveCA(t, path, next)
	dial(next, true)
	dial(former, false)
	testutil.Must(t, os.Remove(path)) // The last good content stays in force.
	dial(next, true)
	dial(former, false)
}

func TestLibraryReadsFilesAsEditorsSaveThem(t *testing.T) {
	tomorrow := time.Now().Add(24 * time.Hour)
	ca, other, client := certify(t, "CA", nil, tomorrow), certify(t, "other", nil, tomorrow), certify(t, "client", nil, tomorrow)
	key, err := x509.MarshalPKCS8PrivateKey(client.PrivateKey)
	testutil.Must(t, err)
	for editor, save := range testutil.Editors {
		// file joins one saved file for each block.
		file := func(kind string, blocks ...[]byte) string {
			var content string
			for _, block := range blocks {
				content += save(string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: block})))
			}
			path := filepath.Join(t.TempDir(), "file")
			testutil.Must(t, os.WriteFile(path, []byte(content), 0o600))
			return path
		}
		options := &gocql.SslOptions{
			CaPath:   file("CERTIFICATE", other.Leaf.Raw, ca.Leaf.Raw),
			CertPath: file("CERTIFICATE", client.Leaf.Raw),
			KeyPath:  file("PRIVATE KEY", key),
		}
		for way, connect := range waysToConnect {
			t.Run(editor+"/"+way, func(t *testing.T) {
				node := startTLSNode(t, certify(t, "node", ca, tomorrow))
				testutil.Must(t, connect(t.Context(), node.clusterConfig(options)))
				if !client.Leaf.Equal(node.client.Load()) {
					t.Error("the node has not received the client's certificate")
				}
			})
		}
	}
}
