package gocqlv2

import (
	"errors"
	"strings"
	"testing"

	v2 "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestAuthentication(t *testing.T) {
	fake := cqlfake.Start(t, cqlfake.Options{Users: map[string]string{"app": "secret"}})
	right := v2.PasswordAuthenticator{Username: "app", Password: "secret"}
	for name, c := range map[string]struct {
		authenticator v2.Authenticator
		provider      func(*v2.HostInfo) (v2.Authenticator, error)
		failure       string
	}{
		"password":       {authenticator: right},
		"provider":       {provider: func(*v2.HostInfo) (v2.Authenticator, error) { return &right, nil }},
		"none":           {failure: "authentication required"},
		"wrong password": {authenticator: v2.PasswordAuthenticator{Username: "app", Password: "secret2"}, failure: "login failed"},
		"other class": {
			authenticator: v2.PasswordAuthenticator{Username: "app", Password: "secret", AllowedAuthenticators: []string{"com.example.Other"}},
			failure:       "unexpected authenticator",
		},
		"failing provider": {provider: func(*v2.HostInfo) (v2.Authenticator, error) { return nil, errors.New("vault is sealed") }, failure: "vault is sealed"},
	} {
		t.Run(name, func(t *testing.T) {
			cluster := configFor(fake)
			cluster.Authenticator = c.authenticator
			cluster.AuthProvider = c.provider
			_, err := tryConnect(t, cluster)
			if c.failure == "" {
				testutil.Must(t, err)
			} else if err == nil || !strings.Contains(err.Error(), c.failure) || strings.Contains(err.Error(), "secret") {
				t.Errorf("got %v, want %q", err, c.failure)
			}
		})
	}
}

func TestPasswordAuthenticatorAnswersAnyClass(t *testing.T) {
	cluster := &v2.ClusterConfig{Authenticator: v2.PasswordAuthenticator{Username: "app", Password: "secret"}}
	response, next, err := convert(t, cluster).Authenticator.Challenge([]byte("com.example.LdapAuthenticator"))
	if string(response) != "\x00app\x00secret" || next != nil || err != nil {
		t.Errorf("got %q, %v, %v", response, next, err)
	}
}

// mutual is an authenticator that checks the server's final message.
type mutual struct{}

var errImpostor = errors.New("wrong server signature")

func (m mutual) Challenge([]byte) ([]byte, v2.Authenticator, error) {
	return []byte("\x00app\x00secret"), m, nil
}

func (mutual) Success([]byte) error { return errImpostor }

func TestAuthenticatorCanRefuseTheServer(t *testing.T) {
	cluster := configFor(cqlfake.Start(t, cqlfake.Options{Users: map[string]string{"app": "secret"}}))
	cluster.Authenticator = mutual{}
	if _, err := tryConnect(t, cluster); err == nil || !strings.Contains(err.Error(), errImpostor.Error()) {
		t.Errorf("got %v", err)
	}
}
