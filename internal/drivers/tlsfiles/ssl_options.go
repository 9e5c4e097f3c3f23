package tlsfiles

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/tenure-go/tenure/ownership"
)

// SslOptions has the fields and the rules of that type in each Cassandra driver. Only requireChain and Check.Decode differ.
type SslOptions struct {
	Config                    *tls.Config
	CertPath, KeyPath, CaPath string
	EnableHostVerification    bool
}

// Load changes nothing in Config, whereas the drivers add CaPath to its pool.
func (o SslOptions) Load() (*Reloader, error) {
	o.Config = cmp.Or(o.Config.Clone(), &tls.Config{InsecureSkipVerify: true})
	if o.EnableHostVerification {
		o.Config.InsecureSkipVerify = false
	}
	if o.CaPath != "" && o.Config.RootCAs != nil { // The user's own session may add to that pool while this one dials.
		o.Config.RootCAs = o.Config.RootCAs.Clone()
	}
	return Load(Source{Base: o.Config, Roots: o.roots, Certificates: o.certificates})
}

func (o SslOptions) roots(check Check) (*x509.CertPool, error) {
	if o.CaPath == "" {
		return o.Config.RootCAs, nil
	}
	content, err := readFile(o.CaPath, check)
	if err != nil {
		return nil, ownership.Invalid("SslOpts.CaPath", fmt.Sprintf("%.200q, which is %s", o.CaPath, unusable(err)), "must name a PEM file", "check the path and the file")
	}
	pool := cmp.Or(o.Config.RootCAs, x509.NewCertPool()).Clone()
	if !pool.AppendCertsFromPEM(content) {
		return nil, ownership.Invalid("SslOpts.CaPath", o.CaPath, "must "+CARule, Remedy)
	}
	return pool, nil
}

func (o SslOptions) certificates(check Check) ([]tls.Certificate, error) {
	if o.CertPath == "" && o.KeyPath == "" {
		return o.Config.Certificates, nil
	}
	cert, certErr := readFile(o.CertPath, check)
	key, keyErr := readFile(o.KeyPath, check)
	pair, err := tls.X509KeyPair(cert, key)
	if err := cmp.Or(certErr, keyErr, err); err != nil {
		return nil, ownership.Invalid("SslOpts.CertPath or SslOpts.KeyPath", unusable(err), "must "+PairRule, Remedy)
	}
	return append(slices.Clone(o.Config.Certificates), pair), nil
}

func readFile(path string, check Check) ([]byte, error) {
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return check.Decode(content)
}

// unusable describes a file's error without its path, because a key is sometimes given in place of the path.
func unusable(err error) string {
	if failure, ok := errors.AsType[*fs.PathError](err); ok {
		err = failure.Err
	}
	return fmt.Sprintf("unusable (%v)", err)
}
