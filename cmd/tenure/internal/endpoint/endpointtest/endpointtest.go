// Package endpointtest makes the certificates and files that tests pass to the flags of an endpoint.
package endpointtest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// Identity is a self-signed certificate for loopback and its key, in PEM. It serves as CA, server and client.
type Identity struct{ Cert, Key string }

// NewIdentity returns an identity that is valid for an hour.
func NewIdentity(t *testing.T, name string) Identity {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	testutil.Must(t, err)
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotAfter: time.Now().Add(time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		IsCA: true, BasicConstraintsValid: true,
	}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	testutil.Must(t, err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	testutil.Must(t, err)
	return Identity{
		Cert: string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert})),
		Key:  string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})),
	}
}

// PoolOf returns a pool of PEM certificates.
func PoolOf(certificates string) *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM([]byte(certificates))
	return pool
}

// File returns the path of a new temporary file.
func File(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "file")
	testutil.Must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// Rewrite replaces the content of a file in place.
func Rewrite(t *testing.T, path, text string) {
	testutil.Must(t, os.WriteFile(path, []byte(text), 0o600))
}
