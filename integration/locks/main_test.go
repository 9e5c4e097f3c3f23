//go:build linux

// Package locks_test runs contended locks and elections on real servers. On Kafka it uses the queue mode, which has
// neither Slots nor Topics.
package locks_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"log"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tenure-go/tenure/integration/cluster"
)

func TestMain(m *testing.M) {
	if spec := os.Getenv(candidateVariable); spec != "" {
		runCandidate(spec)
		return
	}
	if spec := os.Getenv(writerVariable); spec != "" {
		runWriter(spec)
		return
	}
	os.Exit(cluster.Run(m))
}

// exitOn ends a child process that has failed.
func exitOn(err error) {
	if err != nil {
		log.Fatal("child process: ", err)
	}
}

// now reads a clock that all processes share.
func now() time.Duration {
	var ts unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts) // fails only for an unknown clock
	return time.Duration(ts.Nano())
}

func newName(prefix string) string { return prefix + "-" + rand.Text()[:8] }

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// patience bounds every wait that has no stated limit.
const patience = time.Minute

func bounded(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	return ctx
}

// await retries f until it returns nil.
func await(t testing.TB, f func() error) {
	t.Helper()
	err := f()
	for end := time.Now().Add(patience); err != nil && time.Now().Before(end); err = f() {
		time.Sleep(50 * time.Millisecond)
	}
	must(t, err)
}

func figure(t testing.TB, format string, args ...any) {
	t.Helper()
	t.Logf("FIGURE %s: %s", t.Name(), fmt.Sprintf(format, args...))
}
