package cqlclient

import (
	"fmt"
	"strings"

	"github.com/tenure-go/tenure/internal/drivers/cqlerror"
)

// refusalKind says why a login or TLS has failed. Each kind has its own remedy.
type refusalKind int

const (
	noRefusal refusalKind = iota
	refusedTLSFiles
	refusedAuthOutage
	refusedPassword
	refusedAuthenticator
	refusedExpiredNode
	refusedClientCertificate
	refusedHandshake
)

// classifyRefusal reads the text of err, because gocql flattens the errors of a login and of TLS.
func classifyRefusal(err error) refusalKind {
	if err == nil {
		return noRefusal
	}
	text := strings.ToLower(err.Error())
	switch {
	case strings.Contains(err.Error(), badTLSFiles), strings.Contains(text, "failed to initialize ssl configuration"):
		return refusedTLSFiles
	case cqlerror.IsAuthLookupFailure(err.Error()):
		return refusedAuthOutage
	case strings.Contains(text, "provided username") || strings.Contains(text, "credential") || strings.Contains(text, "authentication"),
		strings.Contains(text, "is not permitted to log in"):
		return refusedPassword
	case strings.Contains(text, "authenticator"):
		return refusedAuthenticator
	case strings.Contains(text, "x509: certificate has expired"):
		return refusedExpiredNode
	case strings.Contains(text, "remote error: tls: ") && strings.Contains(text, "certificate"):
		return refusedClientCertificate
	case strings.Contains(text, "tls: ") || strings.Contains(text, "x509: "):
		return refusedHandshake
	}
	return noRefusal
}

// explainRefusal adds a remedy to an error of a login or of TLS, and returns nil for any other.
func explainRefusal(err error) error {
	switch classifyRefusal(err) {
	case refusedTLSFiles:
		return fmt.Errorf("%w; check CaPath, CertPath and KeyPath, which must name PEM files", err)
	case refusedAuthOutage:
		return explainAuthOutage(err)
	case refusedPassword:
		return answeredLogin("the login failed", err, "check the user and password of the cluster's Authenticator")
	case refusedAuthenticator:
		return answeredLogin("the login failed", err, "check that the cluster's Authenticator suits the server's")
	case refusedExpiredNode:
		return fmt.Errorf("the TLS handshake failed: %w; renew the node's certificate, or correct this machine's clock", err)
	case refusedClientCertificate:
		return fmt.Errorf("the TLS handshake failed: %w; the node needs a client certificate that it trusts and that has not expired", err)
	case refusedHandshake:
		return fmt.Errorf("the TLS handshake failed: %w; check the CA, the server's name and the client's certificate", err)
	}
	return nil
}
