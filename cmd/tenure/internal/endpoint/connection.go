package endpoint

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/internal/drivers/cqlerror"
)

// DialFunc opens a connection without TLS.
type DialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// dialer returns the function that opens a connection without TLS. A timeout of 0 sets no limit.
func (e *Endpoint) dialer(timeout time.Duration) DialFunc {
	if e.options.Dial != nil {
		return e.options.Dial
	}
	tcp := &net.Dialer{Timeout: timeout}
	return tcp.DialContext
}

// Connection is an endpoint whose files have been read.
type Connection struct {
	addresses []string
	*credentials
}

// Connect calls open. The drivers retry or flatten network and TLS errors, so after a failure it dials the hosts
// itself to find the cause. It reserves a quarter of the time of ctx for that.
func (e *Endpoint) Connect(ctx context.Context, open func(context.Context, Connection) error) error {
	addresses, err := e.addresses()
	if err == nil && e.credentials == nil {
		e.credentials, err = e.loadCredentials(ctx)
	}
	if err != nil {
		return err
	}
	deadline, _ := ctx.Deadline()
	limit := min(time.Until(deadline), time.Minute)
	opening, cancel := context.WithTimeout(ctx, limit*3/4)
	defer cancel()
	err = open(opening, Connection{addresses, e.credentials})
	if _, usage := errors.AsType[console.ExitError](err); err == nil || usage {
		return err
	}
	if errors.Is(opening.Err(), context.DeadlineExceeded) {
		err = TimeoutError{err}
	}
	if errors.Is(err, cqlerror.ErrLoginAnswered) { // The transport works. A server may offer TLS without requiring it.
		return withPasswordNote(err, e.credentials.password.get())
	}
	ctx, cancel = context.WithTimeout(ctx, min(limit/5, 3*time.Second))
	defer cancel()
	secure := e.credentials.tlsConfig()
	results := make(chan error, len(addresses))
	for _, address := range addresses {
		go func() { results <- e.diagnose(ctx, address, secure) }()
	}
	var causes []error
	for range addresses {
		cause := <-results
		if cause == nil { // The transport works, so the driver's error is the better one.
			return withPasswordNote(err, e.credentials.password.get())
		}
		causes = append(causes, cause)
	}
	return errors.Join(causes...)
}

// TimeoutError marks a driver's error that followed the end of the time to connect.
type TimeoutError struct{ error }

func (e TimeoutError) Unwrap() error { return e.error }

func withPasswordNote(err error, password string) error {
	if password == strings.TrimSpace(password) {
		return err
	}
	return fmt.Errorf("%w; the password starts or ends with white space, which is sent as part of it", err)
}

// diagnose returns the network or TLS problem of one address, if it has one. It sends no password.
func (e *Endpoint) diagnose(ctx context.Context, address string, secure *tls.Config) error {
	dial := e.dialer(0)
	conn, err := dial(ctx, "tcp", address)
	if err != nil {
		return fmt.Errorf("cannot reach %s: %w; check the address in --%s", address, err, e.Name)
	}
	defer conn.Close()
	deadline, _ := ctx.Deadline()
	_ = conn.SetDeadline(deadline)
	cfg := cmp.Or(secure, &tls.Config{}).Clone()
	if cfg.ServerName == "" {
		cfg.ServerName, _, _ = net.SplitHostPort(address)
	}
	requested := false
	cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		if requested = true; len(cfg.Certificates) > 0 {
			return &cfg.Certificates[0], nil
		}
		return &tls.Certificate{}, nil
	}
	client := tls.Client(conn, cfg)
	if err = client.Handshake(); err == nil && requested { // TLS 1.3 rejects a client after the handshake.
		if _, err = client.Read(make([]byte, 1)); errors.Is(err, os.ErrDeadlineExceeded) {
			err = nil
		}
	}
	switch _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); {
	case secure == nil && (err == nil || untrusted || requested):
		return fmt.Errorf("%s uses TLS; pass --%s-tls or --%[2]s-ca", address, e.Name)
	case secure == nil || err == nil:
		return nil
	case untrusted:
		return fmt.Errorf("the server certificate of %s is not trusted: %w; check --%s-ca and --%[3]s-server-name", address, err, e.Name)
	case requested && len(cfg.Certificates) > 0 && time.Now().After(cfg.Certificates[0].Leaf.NotAfter):
		expiry := cfg.Certificates[0].Leaf.NotAfter.Format(time.RFC3339)
		return fmt.Errorf("%s refuses the client certificate, which expired at %s; renew %s", address, expiry, e.source("cert"))
	case requested:
		return fmt.Errorf("%s requires a client certificate that it trusts: %w; check --%s-cert", address, err, e.Name)
	}
	return fmt.Errorf("the TLS handshake with %s failed: %w; check that this port uses TLS", address, err)
}
