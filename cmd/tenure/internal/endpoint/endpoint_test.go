package endpoint

import (
	"context"
	"fmt"
	"io"
	"log"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/cmd/tenure/internal/endpoint/endpointtest"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestAddresses(t *testing.T) {
	for hosts, want := range map[string]string{
		" a, b:1 ,,c\td\r\n": "a:9 b:1 c:9 d:9", "::1 [::2] [::3]:1": "[::1]:9 [::2]:9 [::3]:1",
		"a:": "", ":1": "", "a:65536": "", "a:b:c": "", " , ": "", "user:secret@a": "",
	} {
		got, err := (&Endpoint{hosts: hosts, defaultPort: "9"}).addresses()
		if strings.Join(got, " ") != want || want == "" && (err == nil || strings.Contains(err.Error(), "secret")) {
			t.Errorf("%q: %v, %v", hosts, got, err)
		}
	}
}

func TestRefusedLoginOnAPortWithOptionalTLS(t *testing.T) {
	server := httptest.NewUnstartedServer(nil)
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	fake := cqlfake.Start(t, cqlfake.Options{Users: map[string]string{"app": "secret"}})
	ctx, cancel := context.WithTimeout(t.Context(), 40*time.Second)
	defer cancel()
	e := Endpoint{Name: "cassandra", hosts: server.Listener.Addr().String()}
	err := e.Connect(ctx, func(ctx context.Context, _ Connection) error {
		cluster := fake.ClusterConfig()
		cluster.Authenticator = gocql.PasswordAuthenticator{Username: "app", Password: "wrong"}
		_, err := cassandra.Connect(ctx, cluster, cassandra.Config{Keyspace: "app"})
		return err
	})
	if !strings.Contains(fmt.Sprint(err), "the login failed") {
		t.Error(err)
	}
}

func TestKeyMayBeJoinedToItsCertificate(t *testing.T) {
	id := endpointtest.NewIdentity(t, "client")
	for editor, save := range testutil.Editors {
		cert, key := save(id.Cert), save(id.Key)
		e := Endpoint{ca: endpointtest.File(t, key+cert), cert: endpointtest.File(t, cert+key)}
		if cfg, err := e.loadTLS(); err != nil || len(cfg.Config().Certificates) != 1 {
			t.Errorf("%s: %v", editor, err)
		}
	}
}
