package cluster

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"sync"
	"time"
)

// Identity is a certificate, its key, and the CA of all TLS clusters of this process, in PEM.
type Identity struct{ CA, Cert, Key string }

// ClientIdentity returns an identity that clusters with TLS accept.
func ClientIdentity() Identity { return issue(nil) }

// Config returns a client's configuration for mutual TLS.
func (id Identity) Config() *tls.Config {
	cfg := &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{generated(tls.X509KeyPair([]byte(id.Cert), []byte(id.Key)))}}
	cfg.RootCAs.AppendCertsFromPEM([]byte(id.CA))
	return cfg
}

// generated panics on an error, which only a wrong template in this file can cause.
func generated[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newCertificate(name string) (*x509.Certificate, *ecdsa.PrivateKey) {
	return &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotBefore: time.Now().Add(-48 * time.Hour), NotAfter: time.Now().Add(48 * time.Hour)},
		generated(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
}

var authority = sync.OnceValues(func() (*x509.Certificate, *ecdsa.PrivateKey) {
	ca, key := newCertificate("test CA")
	ca.IsCA, ca.BasicConstraintsValid, ca.KeyUsage = true, true, x509.KeyUsageCertSign
	return generated(x509.ParseCertificate(generated(x509.CreateCertificate(rand.Reader, ca, ca, key.Public(), key)))), key
})

func issue(addresses []string) Identity {
	ca, caKey := authority()
	cert, key := newCertificate("test")
	for _, a := range addresses {
		cert.IPAddresses = append(cert.IPAddresses, net.ParseIP(a))
	}
	encode := func(kind string, der []byte) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
	}
	return Identity{
		CA:   encode("CERTIFICATE", ca.Raw),
		Cert: encode("CERTIFICATE", generated(x509.CreateCertificate(rand.Reader, cert, ca, key.Public(), caKey))),
		Key:  encode("PRIVATE KEY", generated(x509.MarshalPKCS8PrivateKey(key))),
	}
}
