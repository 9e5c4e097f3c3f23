// Package tlsfiles follows the rotation of TLS files, for both Cassandra drivers and the command:
//
//  1. Each new connection reads the files.
//  2. A file that has become unusable leaves its last good content in force, because a rotation is not atomic. That includes a file
//     that ends inside a PEM block, and a certificate that has expired or is not yet valid.
//  3. Such a file is reported at once, and then every hour. Connections can outlast a certificate, so Watch also reads the files
//     every minute.
//
// Released versions of gocqlv2 import this package, so keep its API compatible.
package tlsfiles

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/base/usercode"
)

const (
	checkInterval  = time.Minute
	reportInterval = time.Hour
)

// Check accepts or refuses the text of a file. A Source must pass each file through its Decode method.
type Check func(content []byte) error

// Source parses the files. Each user of this package has its own settings, and names those in its errors.
type Source struct {
	Base         *tls.Config
	Roots        func(Check) (*x509.CertPool, error)
	Certificates func(Check) ([]tls.Certificate, error)
}

// Reloader is safe for concurrent use.
type Reloader struct {
	source Source

	mu     sync.Mutex
	last   *tls.Config
	report func(error) // nil before Watch.
	// These are zero while the files are usable.
	rootsReported, certificatesReported time.Time
}

// Load reads the files for the first time. It accepts whatever can be parsed, as the drivers do.
func Load(source Source) (*Reloader, error) {
	accept := func([]byte) error { return nil }
	r := &Reloader{source: source, last: source.Base.Clone()}
	var rootsErr, certificatesErr error
	r.last.RootCAs, rootsErr = source.Roots(accept)
	r.last.Certificates, certificatesErr = source.Certificates(accept)
	if err := errors.Join(rootsErr, certificatesErr); err != nil {
		return nil, err
	}
	return r, nil
}

// Config reads the files, and returns the configuration for one connection. With a CA, it always verifies the server's chain.
func (r *Reloader) Config() *tls.Config {
	config, report, problems := r.reload()
	requireChain(config)
	for _, problem := range problems {
		_ = usercode.Call(func() error { // A hook must not end the process or the checks.
			report(problem)
			return nil
		})
	}
	return config
}

// BrokenFile is the warning for a file that can no longer be used.
type BrokenFile struct {
	Content string // "CA certificates" or "client certificate"
	Err     error
}

func (f BrokenFile) Error() string {
	return fmt.Sprintf("still using the previous %s: %v", f.Content, f.Err)
}

func (f BrokenFile) Unwrap() error { return f.Err }

func (r *Reloader) reload() (_ *tls.Config, report func(error), problems []error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	isUsable := func(what string, reported *time.Time, err error) bool {
		switch {
		case err == nil:
			*reported = time.Time{}
		case r.report != nil && time.Since(*reported) >= reportInterval:
			*reported = time.Now()
			problems = append(problems, BrokenFile{Content: what, Err: err})
		}
		return err == nil
	}
	if roots, err := r.source.Roots(checkWhole); isUsable("CA certificates", &r.rootsReported, err) {
		r.last.RootCAs = roots
	}
	if certificates, err := r.readCertificates(); isUsable("client certificate", &r.certificatesReported, err) {
		r.last.Certificates = certificates
	}
	return r.last.Clone(), r.report, problems
}

// readCertificates adds the deadline for the repair to an error. The caller holds mu.
func (r *Reloader) readCertificates() ([]tls.Certificate, error) {
	certificates, err := r.source.Certificates(checkWhole)
	previous := leafOf(r.last.Certificates).NotAfter
	if time.Now().After(previous) {
		return certificates, err
	}
	if next := leafOf(certificates); err == nil && (time.Now().After(next.NotAfter) || time.Now().Before(next.NotBefore)) {
		err = fmt.Errorf("the new one is valid only from %s to %s", next.NotBefore.Format(time.RFC3339), next.NotAfter.Format(time.RFC3339))
	}
	if err != nil {
		return nil, fmt.Errorf("%w; repair that before the previous one expires at %s", err, previous.Format(time.RFC3339))
	}
	return certificates, nil
}

// leafOf returns the last certificate, which is that of the files, or an empty one.
func leafOf(certificates []tls.Certificate) *x509.Certificate {
	if n := len(certificates); n > 0 && certificates[n-1].Leaf != nil {
		return certificates[n-1].Leaf
	}
	return new(x509.Certificate)
}

// checkWhole is needed because the parsers accept the first part of a bundle or chain.
func checkWhole(content []byte) error {
	block, rest := pem.Decode(content)
	for block != nil {
		block, rest = pem.Decode(rest)
	}
	lastLine := rest[bytes.LastIndexByte(rest, '\n')+1:]
	if bytes.Contains(rest, []byte("-----BEGIN")) || bytes.HasPrefix(lastLine, []byte("-")) {
		return errors.New("ends inside a PEM block")
	}
	return nil
}

// Watch applies rule 3 until closed returns true. It keeps no goroutine, because gocql announces no end of a session.
func (r *Reloader) Watch(report func(error), closed func() bool) {
	r.mu.Lock()
	r.report = report
	r.mu.Unlock()
	time.AfterFunc(checkInterval, func() {
		if !closed() {
			r.Config()
			r.Watch(report, closed)
		}
	})
}

// Dialer is a gocql.HostDialer whose files its session must watch.
type Dialer interface{ TLSFiles() *Reloader }
