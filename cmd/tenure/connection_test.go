package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/testutil"
)

func file(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "file")
	testutil.Must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func TestAddresses(t *testing.T) {
	for hosts, want := range map[string]string{
		" a, b:1 ,,c\td\r\n": "a:9 b:1 c:9 d:9", "::1 [::2] [::3]:1": "[::1]:9 [::2]:9 [::3]:1",
		"a:": "", ":1": "", "a:65536": "", "a:b:c": "", " , ": "", "user:secret@a": "",
	} {
		got, err := (&endpoint{hosts: hosts, defaultPort: "9"}).addresses()
		if strings.Join(got, " ") != want || want == "" && (err == nil || strings.Contains(err.Error(), "secret")) {
			t.Errorf("%q: %v, %v", hosts, got, err)
		}
	}
}

func TestPasswords(t *testing.T) {
	fake := cqlfake.Start(t, cqlfake.Options{Listen: "127.0.0.1:0", Users: map[string]string{"root": " s3cret ", "reader": " s3cret "},
		Permissions: map[string][]string{"reader": {"SELECT ON KEYSPACE app"}}})
	t.Setenv("TENURE_CASSANDRA", fake.Addresses()[0])
	t.Setenv("TENURE_CASSANDRA_USER", "root")
	t.Setenv("TENURE_CASSANDRA_PASSWORD", " s3cret ")
	c := cli{T: t, flags: []string{"--keyspace=app", "--allow-single-replica"}}
	c.want(0, "ready", "schema", "apply", "--replication=datacenter1=1")
	c.want(exitUnchecked, "not checked", "doctor", "--cassandra-user=reader")
	t.Setenv("TENURE_CASSANDRA_PASSWORD", "s3cret2")
	for _, end := range []string{"", "\n", "\r\n"} {
		c.want(0, "RESOURCE", "list", "--cassandra-password-file", file(t, " s3cret "+end))
	}
	out := c.want(1, "its password", "list") + c.want(0, "Usage", "--help") + c.want(2, "unknown flag", "list", "--cassandra-password=s3cret") +
		c.want(1, "reading --cassandra-password-file", "list", "--cassandra-password-file=s3cret")
	if strings.Contains(out, "s3cret") {
		t.Error("a password was printed:", out)
	}
}

func TestByteOrderMarks(t *testing.T) {
	server := httptest.NewTLSServer(nil)
	server.Close()
	der, err := x509.MarshalPKCS8PrivateKey(server.TLS.Certificates[0].PrivateKey)
	testutil.Must(t, err)
	cert := bom + string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
	key := bom + string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
	for name, e := range map[string]endpoint{
		"separate": {ca: file(t, cert), cert: file(t, cert), key: file(t, key)},
		"joined":   {ca: file(t, key+cert), cert: file(t, cert+key)},
	} {
		if cfg, err := e.tlsConfig(); err != nil || len(cfg.Certificates) != 1 {
			t.Errorf("%s files: %v", name, err)
		}
	}

	fake := cqlfake.Start(t, cqlfake.Options{Listen: "127.0.0.1:0", Users: map[string]string{"root": "s3cret"}})
	hosts := bom + fake.Addresses()[0] + "\r\n"
	t.Setenv("TENURE_CASSANDRA", hosts)
	t.Setenv("TENURE_CASSANDRA_USER", bom+"root")
	t.Setenv("TENURE_CASSANDRA_PASSWORD", bom+"s3cret")
	c := cli{T: t, flags: []string{"--keyspace=app", "--allow-single-replica"}}
	c.want(0, "ready", "schema", "apply", "--replication=datacenter1=1")
	c.want(0, "RESOURCE", "list", "--cassandra", hosts+hosts, "--cassandra-password-file", file(t, bom+"s3cret\r\n"))

	for _, utf16 := range []string{"\xff\xfea\x00", "\xfe\xff\x00a"} {
		for _, flag := range []string{"--cassandra-ca", "--cassandra-cert", "--cassandra-key", "--cassandra-password-file"} {
			c.want(exitFailed, flag+" is UTF-16", "list", "--cassandra-cert", file(t, cert+key), flag, file(t, utf16))
		}
	}
	c.want(exitUsage, "--cassandra is UTF-16", "list", "--cassandra=\xff\xfea")
	t.Setenv("TENURE_CASSANDRA_PASSWORD", "\xff\xfea")
	c.want(exitUsage, "TENURE_CASSANDRA_PASSWORD is UTF-16", "list")
}

func TestConnectionErrors(t *testing.T) {
	server := httptest.NewUnstartedServer(nil)
	server.TLS, server.Config.ErrorLog = &tls.Config{ClientAuth: tls.RequireAnyClientCert}, log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	ca := file(t, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	for _, flag := range []string{"--cassandra", "--kafka"} {
		c := cli{T: t, flags: []string{"list", "--keyspace=app", flag, server.Listener.Addr().String()}}
		c.want(1, "uses TLS")
		c.want(1, "unknown authority", flag+"-tls")
		c.want(1, "requires a client certificate", flag+"-ca", ca)
		c.want(1, "no PEM certificate", flag+"-ca", file(t, "text"))
		silent, err := net.Listen("tcp", "127.0.0.1:0")
		testutil.Must(t, err)
		c.want(1, silent.Addr().String(), flag, silent.Addr().String(), "--timeout=300ms")
		silent.Close()
		c.want(1, "refused", flag, silent.Addr().String())
	}
}

func TestRefusedLoginOnAPortWithOptionalTLS(t *testing.T) {
	server := httptest.NewUnstartedServer(nil)
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	fake := cqlfake.Start(t, cqlfake.Options{Users: map[string]string{"app": "secret"}})
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	e := endpoint{name: "cassandra", hosts: server.Listener.Addr().String(), sources: sources{}}
	err := e.connect(ctx, func(ctx context.Context, _ connection) error {
		cluster := fake.ClusterConfig()
		cluster.Authenticator = gocql.PasswordAuthenticator{Username: "app", Password: "wrong"}
		_, err := cassandra.Connect(ctx, cluster, cassandra.Config{Keyspace: "app"})
		return err
	})
	if !strings.Contains(fmt.Sprint(err), "the login failed") {
		t.Error(err)
	}
}
