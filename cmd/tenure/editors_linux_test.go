package main

import (
	"testing"

	"github.com/tenure-go/tenure/cmd/tenure/internal/endpoint/endpointtest"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestCommandReadsFilesAsEditorsSaveThem(t *testing.T) {
	id, other := endpointtest.NewIdentity(t, "client"), endpointtest.NewIdentity(t, "other")
	for backend, start := range securedServers {
		listener := listenWithTLS(t, id)
		setPassword := start(t, listener)
		setPassword("s3crét")
		for editor, save := range testutil.Editors {
			t.Run(backend+"/"+editor, func(t *testing.T) {
				flag := "--" + backend
				c := cli{T: t, flags: []string{
					flag, listener.Addr().String(), flag + "-user=app", "--keyspace=app", "--group=app", "--allow-single-replica",
					flag + "-password-file", endpointtest.File(t, save("s3crét\n")),
					flag + "-ca", endpointtest.File(t, save(other.Cert)+save(id.Cert)),
					flag + "-cert", endpointtest.File(t, save(id.Cert)),
					flag + "-key", endpointtest.File(t, save(id.Key)),
				}}
				c.want(0, "ready", "schema", "apply", "--replication=datacenter1=1")
			})
		}
	}
}
