package main

import (
	"crypto/tls"
	"encoding/pem"
	"io"
	"log"
	"net"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/cmd/tenure/internal/endpoint/endpointtest"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestPasswords(t *testing.T) {
	fake := cqlfake.Start(t, cqlfake.Options{Listen: "127.0.0.1:0", Users: map[string]string{"root": " s3cret ", "reader": " s3cret "},
		Permissions: map[string][]string{"reader": {"SELECT ON KEYSPACE app"}}})
	t.Setenv("TENURE_CASSANDRA", fake.Addresses()[0])
	t.Setenv("TENURE_CASSANDRA_USER", "root")
	t.Setenv("TENURE_CASSANDRA_PASSWORD", " s3cret ")
	c := cli{T: t, flags: []string{"--keyspace=app", "--allow-single-replica"}}
	c.want(0, "ready", "schema", "apply", "--replication=datacenter1=1")
	c.want(console.ExitUnchecked, "not checked", "doctor", "--cassandra-user=reader")
	t.Setenv("TENURE_CASSANDRA_PASSWORD", "s3cret2")
	for _, end := range []string{"", "\n", "\r\n"} {
		c.want(0, "RESOURCE", "list", "--cassandra-password-file", endpointtest.File(t, " s3cret "+end))
	}
	out := c.want(1, "its password", "list") + c.want(0, "Usage", "--help") + c.want(2, "unknown flag", "list", "--cassandra-password=s3cret") +
		c.want(1, "reading --cassandra-password-file", "list", "--cassandra-password-file=s3cret")
	if strings.Contains(out, "s3cret") {
		t.Error("a password was printed:", out)
	}
}

func TestByteOrderMarks(t *testing.T) {
	fake := cqlfake.Start(t, cqlfake.Options{Listen: "127.0.0.1:0", Users: map[string]string{"root": "s3cret"}})
	hosts := console.BOM + fake.Addresses()[0] + "\r\n"
	t.Setenv("TENURE_CASSANDRA", hosts)
	t.Setenv("TENURE_CASSANDRA_USER", console.BOM+"root")
	t.Setenv("TENURE_CASSANDRA_PASSWORD", console.BOM+"s3cret")
	c := cli{T: t, flags: []string{"--keyspace=app", "--allow-single-replica"}}
	c.want(0, "ready", "schema", "apply", "--replication=datacenter1=1")
	c.want(0, "RESOURCE", "list", "--cassandra", hosts+hosts, "--cassandra-password-file", endpointtest.File(t, console.BOM+"s3cret\r\n"))

	c.want(console.ExitUsage, "--cassandra is UTF-16", "list", "--cassandra=\xff\xfea")
	t.Setenv("TENURE_CASSANDRA_PASSWORD", "\xff\xfea")
	c.want(console.ExitUsage, "TENURE_CASSANDRA_PASSWORD is UTF-16", "list")
}

func TestConnectionErrors(t *testing.T) {
	server := httptest.NewUnstartedServer(nil)
	server.TLS, server.Config.ErrorLog = &tls.Config{ClientAuth: tls.RequireAnyClientCert}, log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	ca := endpointtest.File(t, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	for _, flag := range []string{"--cassandra", "--kafka"} {
		c := cli{T: t, flags: []string{"list", "--keyspace=app", flag, server.Listener.Addr().String()}}
		c.want(1, "uses TLS")
		c.want(1, "unknown authority", flag+"-tls")
		c.want(1, "requires a client certificate", flag+"-ca", ca)
		c.want(1, "-ca must contain a certificate in PEM", flag+"-ca", endpointtest.File(t, "text"))
		c.want(1, "security.md#convert-certificates-and-keys", flag+"-ca", endpointtest.File(t, string(server.Certificate().Raw)))
		silent, err := net.Listen("tcp", "127.0.0.1:0")
		testutil.Must(t, err)
		c.wantTimeout(1, silent.Addr().String(), flag+"="+silent.Addr().String())
		silent.Close()
		c.want(1, "refused", flag, silent.Addr().String())
	}
}
