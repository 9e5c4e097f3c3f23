// Command share runs a command whose test processes share the default clusters, so that each cluster starts only once:
//
//	go run ./cluster/share go test -p 1 ./cassandra ./fence ./sink
//
// The test processes must run one at a time, because tests freeze and kill nodes.
package main

import (
	"log"
	"os"
	"os/exec"

	"github.com/tenure-go/tenure/integration/cluster"
)

func main() {
	if len(os.Args) < 2 {
		log.Fatal("usage: share COMMAND [ARGUMENT...]")
	}
	cmd := exec.Command(os.Args[1], os.Args[2:]...)
	cmd.Stdin = os.Stdin
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	os.Exit(cluster.Share(cmd))
}
