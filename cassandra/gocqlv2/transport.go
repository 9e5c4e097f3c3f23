package gocqlv2

import (
	"context"
	"net"

	v2 "github.com/apache/cassandra-gocql-driver/v2"
	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/internal/drivers/tlsfiles"
)

// convertTransport converts the dialers and TLS.
func convertTransport(from *v2.ClusterConfig, to *gocql.ClusterConfig) error {
	to.Dialer = from.Dialer
	if from.HostDialer != nil { // in both drivers it replaces Dialer and SslOpts
		to.HostDialer = hostDialer{from.HostDialer}
		return nil
	}
	if from.SslOpts == nil {
		return nil
	}
	o := from.SslOpts
	files, err := tlsfiles.SslOptions{Config: o.Config, CertPath: o.CertPath, KeyPath: o.KeyPath, CaPath: o.CaPath, EnableHostVerification: o.EnableHostVerification}.Load()
	if err != nil {
		return err
	}
	config := files.Config()
	to.SslOpts = &gocql.SslOptions{Config: config, EnableHostVerification: !config.InsecureSkipVerify}
	hasFiles := o.CaPath != "" || o.CertPath != ""
	if hasFiles || !config.InsecureSkipVerify && config.ServerName == "" {
		to.HostDialer = &sslOptionsDialer{dialer: dialerOf(from), files: files}
	}
	return nil
}

func dialerOf(cluster *v2.ClusterConfig) gocql.Dialer {
	if cluster.Dialer != nil {
		return cluster.Dialer
	}
	return &net.Dialer{Timeout: cluster.ConnectTimeout, KeepAlive: max(cluster.SocketKeepalive, 0)}
}

// sslOptionsDialer reads the files of SslOpts for each connection. It verifies a node's certificate for its IP address, as driver v2
// does. gocql would verify that of a contact point for the DNS name in Hosts, so it would accept and refuse other certificates.
type sslOptionsDialer struct {
	dialer gocql.Dialer
	files  *tlsfiles.Reloader
}

// TLSFiles implements tlsfiles.Dialer.
func (d *sslOptionsDialer) TLSFiles() *tlsfiles.Reloader { return d.files }

func (d *sslOptionsDialer) DialHost(ctx context.Context, host *gocql.HostInfo) (*gocql.DialedHost, error) {
	address := host.ConnectAddressAndPort()
	conn, err := d.dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	return gocql.WrapTLS(ctx, conn, address, d.files.Config())
}

type hostDialer struct{ dialer v2.HostDialer }

func (d hostDialer) DialHost(ctx context.Context, host *gocql.HostInfo) (*gocql.DialedHost, error) {
	converted, err := convertHost(host)
	if err != nil {
		return nil, err
	}
	dialed, err := d.dialer.DialHost(ctx, converted)
	if err != nil {
		return nil, err
	}
	return &gocql.DialedHost{Conn: dialed.Conn, DisableCoalesce: dialed.DisableCoalesce}, nil
}
