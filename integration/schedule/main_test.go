//go:build linux

// Package schedule_test runs scheduled jobs on real servers.
package schedule_test

import (
	"context"
	"crypto/rand"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/cluster"
)

func TestMain(m *testing.M) {
	if spec := os.Getenv(workerVariable); spec != "" {
		runWorker(spec)
		return
	}
	os.Exit(cluster.Run(m))
}

// patience bounds every wait.
const patience = 3 * time.Minute

func bounded(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	return ctx
}

// unique returns a new name that suits a keyspace, a group and a job.
func unique(prefix string) string { return prefix + "_" + strings.ToLower(rand.Text()[:8]) }

func uniqueNames(count int) []string {
	names := make([]string, count)
	for i := range names {
		names[i] = unique("job")
	}
	return names
}
