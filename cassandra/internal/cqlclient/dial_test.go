package cqlclient

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// selfSigned returns a certificate and its key in PEM.
func selfSigned(t *testing.T, name string) (cert, key []byte) {
	public, private, err := ed25519.GenerateKey(nil)
	testutil.Must(t, err)
	template := &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotBefore: time.Now(), NotAfter: time.Now().Add(24 * time.Hour)}
	cert, err = x509.CreateCertificate(rand.Reader, template, template, public, private)
	testutil.Must(t, err)
	key, err = x509.MarshalPKCS8PrivateKey(private)
	testutil.Must(t, err)
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})
}

func TestTLSFilesAreReadForEachConnection(t *testing.T) {
	options := &gocql.SslOptions{CertPath: filepath.Join(t.TempDir(), "cert"), KeyPath: filepath.Join(t.TempDir(), "key")}
	dialer := &baseDialer{cluster: &gocql.ClusterConfig{SslOpts: options}}
	if _, err := dialer.tlsConfig(); err == nil {
		t.Error("missing files are accepted")
	}
	replace := func(path string, content []byte, want string) {
		t.Helper()
		testutil.Must(t, os.WriteFile(path, content, 0o600))
		config, err := dialer.tlsConfig()
		testutil.Must(t, err)
		if got := config.Certificates[0].Leaf.Subject.CommonName; got != want {
			t.Errorf("the certificate is %s, want %s", got, want)
		}
	}
	cert, key := selfSigned(t, "old")
	testutil.Must(t, os.WriteFile(options.CertPath, cert, 0o600))
	replace(options.KeyPath, key, "old")
	cert, key = selfSigned(t, "new")
	replace(options.CertPath, cert, "old")
	replace(options.KeyPath, key, "new")
}

func TestBrokenTLSFileIsReportedWithoutAConnection(t *testing.T) {
	future := slices.Concat(selfSigned(t, "future")) // Virtual time starts in 2000.
	synctest.Test(t, func(t *testing.T) {
		expired := slices.Concat(selfSigned(t, "expired"))
		time.Sleep(48 * time.Hour)
		good := slices.Concat(selfSigned(t, "good"))
		path := filepath.Join(t.TempDir(), "client")
		testutil.Must(t, os.WriteFile(path, good, 0o600))
		cluster := gocql.NewCluster("127.0.0.1")
		cluster.SslOpts = &gocql.SslOptions{CertPath: path, KeyPath: path}
		dialer := &baseDialer{cluster: cluster}
		reports := make(chan error, 10)
		var closed atomic.Bool
		dialer.watchFiles(func(err error) { reports <- err }, closed.Load)
		write := func(content []byte, wantReports int) {
			t.Helper()
			testutil.Must(t, os.WriteFile(path, content, 0o600))
			time.Sleep(90*time.Minute + time.Second)
			if len(reports) != wantReports {
				t.Fatalf("%d reports, want %d", len(reports), wantReports)
			}
			for range wantReports {
				if err := <-reports; !strings.Contains(err.Error(), "expires at 2000-01-04T00:00:00Z") {
					t.Errorf("the report is: %v", err)
				}
			}
		}
		for _, broken := range [][]byte{nil, expired, future, slices.Concat(good, good[:100])} {
			write(broken, 2)
			write(good, 0)
		}
		closed.Store(true)
		write(nil, 0)
	})
}
