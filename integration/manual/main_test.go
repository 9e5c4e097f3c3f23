package manual

import (
	"context"
	"fmt"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

func TestMain(m *testing.M) { os.Exit(cluster.Run(child.WithBuilds(m))) }

// patience limits every wait. Only a failing test reaches it.
const patience = 2 * time.Minute

var (
	// lasting outlasts a stall of the machine. Its frequent renewals keep Kafka's rebalances quick.
	lasting = ownership.Timing{TTL: time.Minute, RenewEvery: time.Second}
	// expiring is the default lease, for a test that waits for its end.
	expiring = ownership.Timing{}
)

// patient returns a context for a call that waits. It also serves a clean-up, which runs after the test's context has ended.
func patient(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	t.Cleanup(cancel)
	return ctx
}

var names atomic.Int64

// unique returns a name for a resource, group or topic that no other test has.
func unique(prefix string) string { return cluster.RunName(fmt.Sprint(prefix, names.Add(1))) }

// inBackground calls run on its own goroutine. The test fails if run returns before stop is called or the test ends.
func inBackground(t *testing.T, run func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		err := run(ctx)
		if ctx.Err() == nil {
			t.Errorf("the service has ended by itself: %v", err)
		}
	}()
	stop = func() {
		cancel()
		<-done
	}
	t.Cleanup(stop)
	return stop
}

// closeAtEnd ignores the error of Close, which a test that has ended a session on purpose can get.
func closeAtEnd(t *testing.T, client interface{ Close(context.Context) error }) {
	t.Cleanup(func() { _ = client.Close(patient(t)) })
}

func acquire(t *testing.T, own ownership.Ownership, resource string) *ownership.Tenure {
	t.Helper()
	tenure, err := own.Acquire(patient(t), resource)
	testutil.Must(t, err)
	t.Cleanup(func() { _ = tenure.Release(patient(t)) }) // Otherwise Close waits for the tenure.
	return tenure
}

// numbers returns the texts of the numbers from first to last.
func numbers(first, last int) (texts []string) {
	for n := first; n <= last; n++ {
		texts = append(texts, fmt.Sprint(n))
	}
	return texts
}
