//go:build linux

// Package locks_test runs contended locks and elections on real servers. On Kafka it uses the queue mode, which has
// neither Slots nor Topics.
package locks_test

import (
	"context"
	"crypto/rand"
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
	if spec := os.Getenv(lockerVariable); spec != "" {
		runLocker(spec)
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

// patience bounds every wait that has no stated limit.
const patience = time.Minute

func bounded(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	return ctx
}
