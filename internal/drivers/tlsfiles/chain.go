package tlsfiles

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
)

// requireChain makes a configuration that has a CA verify the server's chain. The drivers set InsecureSkipVerify to skip the check
// of the host's name, which many clusters' certificates lack, but crypto/tls then ignores the CA too. The caller's own checks still run.
func requireChain(config *tls.Config) {
	if !config.InsecureSkipVerify || config.RootCAs == nil {
		return
	}
	verifyOwn := config.VerifyConnection
	config.VerifyConnection = func(state tls.ConnectionState) error { // Unlike VerifyPeerCertificate, it covers a resumed session.
		if err := verifyChain(config, state.PeerCertificates); err != nil {
			return &tls.CertificateVerificationError{UnverifiedCertificates: state.PeerCertificates, Err: err}
		}
		if verifyOwn == nil {
			return nil
		}
		return verifyOwn(state)
	}
}

// verifyChain makes the checks of crypto/tls, except that of the name.
func verifyChain(config *tls.Config, presented []*x509.Certificate) error {
	if len(presented) == 0 {
		return errors.New("the server has presented no certificate")
	}
	options := x509.VerifyOptions{Roots: config.RootCAs, Intermediates: x509.NewCertPool()}
	if config.Time != nil {
		options.CurrentTime = config.Time()
	}
	for _, intermediate := range presented[1:] {
		options.Intermediates.AddCert(intermediate)
	}
	_, err := presented[0].Verify(options)
	return err
}
