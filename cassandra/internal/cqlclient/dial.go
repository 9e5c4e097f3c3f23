package cqlclient

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"reflect"
	"slices"
	"sync"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/internal/cqldriver"
)

// baseDialer is the user's HostDialer, or else an equivalent of gocql's own, which is not exported.
type baseDialer struct {
	user gocql.HostDialer // may be nil

	mu      sync.Mutex
	cluster *gocql.ClusterConfig
	tls     *tls.Config // the last one whose files could be loaded
}

// adopt switches to a session's copy of the configuration. The user may have copied the configuration after Configure
// and then added TLS, which must not be ignored. gocql has no accessor for that copy.
func (d *baseDialer) adopt(s *gocql.Session) {
	copied := reflect.ValueOf(s).Elem().FieldByName("cfg")
	if !copied.IsValid() || copied.Type() != reflect.TypeFor[gocql.ClusterConfig]() {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.cluster = (*gocql.ClusterConfig)(copied.Addr().UnsafePointer())
	d.tls = nil
}

func (d *baseDialer) config() *gocql.ClusterConfig {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.cluster
}

func (d *baseDialer) DialHost(ctx context.Context, host *gocql.HostInfo) (*gocql.DialedHost, error) {
	if d.user != nil {
		return d.user.DialHost(ctx, host)
	}
	tlsConfig, err := d.tlsConfig()
	if err != nil {
		return nil, err
	}
	cluster := d.config()
	dialer := cluster.Dialer
	if dialer == nil {
		dialer = &net.Dialer{Timeout: cluster.ConnectTimeout, KeepAlive: max(cluster.SocketKeepalive, 0)}
	}
	conn, err := dialer.DialContext(ctx, "tcp", cqldriver.Address(host))
	if err != nil {
		return nil, err
	}
	return gocql.WrapTLS(ctx, conn, cqldriver.TLSAddress(host), tlsConfig)
}

// tlsConfig reads the files of SslOpts, which a rotation may have changed since the last dial. It returns nil if the session does not use TLS.
func (d *baseDialer) tlsConfig() (*tls.Config, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.cluster.SslOpts == nil {
		return nil, nil
	}
	loaded, err := loadTLS(d.cluster.SslOpts)
	if err == nil {
		d.tls = loaded
	}
	if d.tls == nil {
		return nil, fmt.Errorf("%s: %w", badTLSFiles, err)
	}
	return d.tls, nil // A certificate and its key do not match while they are being replaced.
}

const badTLSFiles = "loading the files of SslOpts"

// loadTLS follows the rules that [gocql.SslOptions] documents.
func loadTLS(options *gocql.SslOptions) (*tls.Config, error) {
	config := options.Config.Clone()
	if config == nil {
		config = &tls.Config{InsecureSkipVerify: true}
	}
	if options.EnableHostVerification {
		config.InsecureSkipVerify = false
	}
	if options.CaPath != "" {
		pem, err := os.ReadFile(options.CaPath)
		if err != nil {
			return nil, err
		}
		if config.RootCAs == nil {
			config.RootCAs = x509.NewCertPool()
		}
		config.RootCAs = config.RootCAs.Clone()
		if !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, errors.New("CaPath has no certificate in PEM")
		}
	}
	if options.CertPath != "" || options.KeyPath != "" {
		certificate, err := tls.LoadX509KeyPair(options.CertPath, options.KeyPath)
		if err != nil {
			return nil, err
		}
		config.Certificates = append(slices.Clone(config.Certificates), certificate)
	}
	return config, nil
}
