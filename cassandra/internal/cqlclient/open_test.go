package cqlclient

import (
	"errors"
	"strings"
	"testing"
)

// gocql reports all of these as a failure to connect, with the cause as text.
func TestConnectErrorsNameTheCause(t *testing.T) {
	for cause, want := range map[string]string{
		"tls: failed to verify certificate: x509: certificate signed by unknown authority": "the TLS handshake failed",
		"remote error: tls: certificate required":                                          "the TLS handshake failed",
		`unexpected authenticator "com.example.Login"`:                                     "the login failed",
		"host was filtered: 127.0.0.1":                                                     "HostFilter",
		"dial tcp 127.0.0.1:9042: connect: connection refused":                             "no node answers",
	} {
		err := explainConnect(errors.New("gocql: unable to create session: control: unable to connect to initial hosts: " + cause))
		if !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
