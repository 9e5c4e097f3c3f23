package main

import (
	"testing"

	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/cmd/tenure/internal/endpoint/endpointtest"
)

// The server accepts the client's certificate and password, so only the CA can stop the command.
func TestServerOfAnotherCAIsRefused(t *testing.T) {
	t.Parallel()
	id := endpointtest.NewIdentity(t, "server")
	texts := map[string]string{"ca": endpointtest.NewIdentity(t, "other").Cert, "cert": id.Cert, "key": id.Key, "password-file": "s3cret"}
	for backend, start := range securedServers {
		l := listenWithTLS(t, id)
		start(t, l)("s3cret")
		c := securedCLI(t, backend, l, func(flag string) string { return endpointtest.File(t, texts[flag]) })
		c.want(console.ExitFailed, "is not trusted", "schema", "apply", "--replication=datacenter1=1")
	}
}
