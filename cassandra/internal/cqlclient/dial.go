package cqlclient

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"sync"
	"sync/atomic"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/internal/drivers/cqldriver"
	"github.com/tenure-go/tenure/internal/drivers/tlsfiles"
)

// baseDialer is the user's HostDialer, or else an equivalent of gocql's own, which is not exported.
type baseDialer struct {
	user      gocql.HostDialer // may be nil
	isStopped atomic.Bool      // The session is being closed.

	mu      sync.Mutex
	cluster *gocql.ClusterConfig
	files   *tlsfiles.Reloader // nil until they have been loaded
}

// adopt switches to a session's copy of the configuration. The user may have copied the configuration after Configure
// and then added TLS, which must not be ignored.
func (d *baseDialer) adopt(s *gocql.Session) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.cluster = cqldriver.SessionConfig(s)
	d.files = nil
}

func (d *baseDialer) config() *gocql.ClusterConfig {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.cluster
}

func (d *baseDialer) DialHost(ctx context.Context, host *gocql.HostInfo) (*gocql.DialedHost, error) {
	if d.isStopped.Load() {
		return nil, gocql.ErrSessionClosed
	}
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

// tlsConfig returns nil if the session does not use TLS.
func (d *baseDialer) tlsConfig() (*tls.Config, error) {
	files, err := d.loadFiles()
	if files == nil {
		return nil, err
	}
	return files.Config(), nil
}

func (d *baseDialer) loadFiles() (_ *tlsfiles.Reloader, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	o := d.cluster.SslOpts
	if o == nil || d.files != nil {
		return d.files, nil
	}
	d.files, err = tlsfiles.SslOptions{Config: o.Config, CertPath: o.CertPath, KeyPath: o.KeyPath, CaPath: o.CaPath, EnableHostVerification: o.EnableHostVerification}.Load()
	if err != nil {
		return nil, fmt.Errorf("%s: %v", badTLSFiles, err) // ErrInvalid would end the retries.
	}
	return d.files, nil
}

const badTLSFiles = "loading the files of SslOpts"

// watchFiles reports broken TLS files until the session is closed.
func (d *baseDialer) watchFiles(report func(error), closed func() bool) {
	var files *tlsfiles.Reloader
	switch user := d.user.(type) {
	case nil:
		files, _ = d.loadFiles() // The first dial returns the error.
	case tlsfiles.Dialer:
		files = user.TLSFiles()
	}
	if files != nil {
		files.Watch(report, closed)
	}
}
