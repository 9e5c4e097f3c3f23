package gocqlv2_test

import (
	"crypto/x509"
	"strings"
	"testing"

	v2 "github.com/apache/cassandra-gocql-driver/v2"
	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestCAAloneVerifiesTheChain(t *testing.T) {
	cluster.FullOnly(t)
	c := cluster.Cassandra{Nodes: 1, Auth: true, TLS: true}.ForTest(t)
	identity := cluster.ClientIdentity()
	cert, key := save(t, identity.Cert), save(t, identity.Key)
	for driver, open := range map[string]func(ca string) error{
		"gocql": func(ca string) error {
			cfg := gocql.NewCluster(c.Addresses()...)
			user, password := c.Credentials()
			cfg.Authenticator = gocql.PasswordAuthenticator{Username: user, Password: password}
			cfg.SslOpts = &gocql.SslOptions{CaPath: ca, CertPath: cert, KeyPath: key}
			session, err := cassandra.Connect(t.Context(), cfg, cassandra.Config{Keyspace: "app"})
			if err == nil {
				session.Close()
			}
			return err
		},
		"driver v2": func(ca string) error {
			cfg := configFor(c)
			cfg.SslOpts = &v2.SslOptions{CaPath: ca, CertPath: cert, KeyPath: key}
			_, err := connect(t, cfg)
			return err
		},
	} {
		testutil.Must(t, open(save(t, identity.CA)))
		if err := open(save(t, cluster.ForeignIdentity().CA)); err == nil || !strings.Contains(err.Error(), x509.UnknownAuthorityError{}.Error()) {
			t.Errorf("%s with another CA: %v", driver, err)
		}
	}
}
