package gocqlv2

import (
	v2 "github.com/apache/cassandra-gocql-driver/v2"
	"github.com/gocql/gocql"
)

func adaptAuthentication(from *v2.ClusterConfig, to *gocql.ClusterConfig) {
	to.Authenticator = adaptAuthenticator(from.Authenticator)
	provide := from.AuthProvider
	if provide == nil {
		return
	}
	to.AuthProvider = func(host *gocql.HostInfo) (gocql.Authenticator, error) {
		converted, err := convertHost(host)
		if err != nil {
			return nil, err
		}
		provided, err := provide(converted)
		return adaptAuthenticator(provided), err
	}
}

// adaptAuthenticator also wraps a v2.PasswordAuthenticator. Without AllowedAuthenticators it answers any class of the server,
// while that of gocql answers only those of a fixed list.
func adaptAuthenticator(a v2.Authenticator) gocql.Authenticator {
	if a == nil {
		return nil
	}
	return &authenticator{a}
}

type authenticator struct{ v2.Authenticator }

func (a *authenticator) Challenge(request []byte) ([]byte, gocql.Authenticator, error) {
	response, next, err := a.Authenticator.Challenge(request)
	return response, adaptAuthenticator(next), err
}
