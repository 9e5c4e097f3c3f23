package cluster

import (
	"crypto/rand"
	"os"
	"strings"
	"sync"
)

// runVariable passes the id of a test process to its child processes.
const runVariable = "TENURE_TEST_RUN"

var runID = sync.OnceValue(func() string {
	id := os.Getenv(runVariable)
	if id == "" {
		id = strings.ToLower(rand.Text()[:10])
		os.Setenv(runVariable, id)
	}
	return id
})

// RunName returns prefix with a random suffix, so that a keyspace, topic or group cannot collide with one on existing
// servers. The suffix is the same throughout a test process, and in the child processes that it starts after its first call.
func RunName(prefix string) string { return prefix + "_" + runID() }
