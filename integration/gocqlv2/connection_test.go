package gocqlv2_test

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	v2 "github.com/apache/cassandra-gocql-driver/v2"
	"github.com/apache/cassandra-gocql-driver/v2/lz4"
	"github.com/apache/cassandra-gocql-driver/v2/snappy"

	"github.com/tenure-go/tenure/cassandra/gocqlv2"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// counted counts the frames that it decompresses.
type counted struct {
	v2.Compressor
	frames atomic.Int64
}

func (c *counted) AppendDecompressedWithLength(dst, src []byte) ([]byte, error) {
	c.frames.Add(1)
	return c.Compressor.AppendDecompressedWithLength(dst, src)
}

func TestCompression(t *testing.T) {
	c := cluster.Cassandra{}.ForTest(t)
	for _, algorithm := range []v2.Compressor{lz4.LZ4Compressor{}, snappy.SnappyCompressor{}} {
		compressor := &counted{Compressor: algorithm}
		cfg := configFor(c)
		cfg.Compressor = compressor
		session, err := connect(t, cfg)
		testutil.Must(t, err)
		sent := strings.Repeat("tenure", 10_000)
		var received string
		testutil.Must(t, gocqlv2.Scan(session.Query("SELECT blobAsText(textAsBlob(?)) FROM system.local", sent), &received))
		if received != sent || compressor.frames.Load() == 0 {
			t.Errorf("%s: %d bytes came back, and %d frames were compressed", algorithm.Name(), len(received), compressor.frames.Load())
		}
	}
}

func save(t *testing.T, pem string) string {
	path := filepath.Join(t.TempDir(), "file.pem")
	testutil.Must(t, os.WriteFile(path, []byte(pem), 0o600))
	return path
}

// Each case must have the same result with driver v2 itself and with the converted configuration.
func TestTLSAndPassword(t *testing.T) {
	cluster.FullOnly(t)
	c := cluster.Cassandra{Nodes: 1, Auth: true, TLS: true}.ForTest(t)
	identity := cluster.ClientIdentity()
	files := v2.SslOptions{CaPath: save(t, identity.CA), CertPath: save(t, identity.Cert), KeyPath: save(t, identity.Key), EnableHostVerification: true}
	otherCA := save(t, cluster.ClientIdentity().Cert) // it has not signed the server's certificate
	for name, test := range map[string]struct {
		change  func(*v2.ClusterConfig)
		failure string
	}{
		"files":      {func(*v2.ClusterConfig) {}, ""},
		"tls.Config": {func(cfg *v2.ClusterConfig) { cfg.SslOpts = &v2.SslOptions{Config: identity.Config()} }, ""},
		"AuthProvider": {func(cfg *v2.ClusterConfig) {
			password := cfg.Authenticator
			cfg.Authenticator = nil
			cfg.AuthProvider = func(*v2.HostInfo) (v2.Authenticator, error) { return password, nil }
		}, ""},
		"wrong CA":        {func(cfg *v2.ClusterConfig) { cfg.SslOpts.CaPath = otherCA }, x509.UnknownAuthorityError{}.Error()},
		"wrong host name": {func(cfg *v2.ClusterConfig) { cfg.SslOpts.Config = &tls.Config{ServerName: "other"} }, "wanted to match other"},
		"wrong password": {func(cfg *v2.ClusterConfig) {
			cfg.Authenticator = v2.PasswordAuthenticator{Username: "cassandra", Password: "wrong"}
		}, "password are incorrect"},
		"no password": {func(cfg *v2.ClusterConfig) { cfg.Authenticator = nil }, "authentication required"},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := configFor(c)

			cfg.SslOpts = new(files)
			test.change(cfg)
			check := func(who string, err error) {
				if (err == nil) != (test.failure == "") || err != nil && !strings.Contains(err.Error(), test.failure) {
					t.Errorf("%s: got %v, want %q", who, err, test.failure)
				}
			}
			session, err := connect(t, cfg)
			if err == nil {
				err = session.Query("SELECT role FROM system_auth.roles").Exec()
			}
			check("converted", err)
			plain, err := cfg.CreateSession()
			if err == nil {
				plain.Close()
			}
			check("driver v2", err)
		})
	}
}
