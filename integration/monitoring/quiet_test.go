//go:build linux

package monitoring

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

// generous keeps an overloaded machine from causing a timeout, which would deserve its warning.
var generous = ownership.Timing{TTL: time.Minute, RequestTimeout: 20 * time.Second, RenewEvery: 2 * time.Second}

// All features at once would overload a small machine.
var applications = map[string][]string{
	"cassandra": {"cassandra-leader", "cassandra-lock", "cassandra-job", "cassandra-shards", "capped-shards"},
	"queue":     {"queue-leader", "queue-lock", "queue-job"},
	"slots":     {"slots-leader", "slots-lock", "kafka-shards"},
	"workers":   {"work", "slow-handle", "state"},
	"sinks":     {"cassandra-sink", "sql-sink", "outbox"},
}

func TestHealthyServicesLogNoWarningAndLeaveNoLag(t *testing.T) {
	for _, name := range slices.Sorted(maps.Keys(applications)) {
		t.Run(name, func(t *testing.T) {
			if name != "sinks" { // It uses both backends.
				testutil.FullOnly(t)
			}
			deploy(t, newFleet(t, generous, applications[name]...))
		})
	}
}

// deploy starts the replicas together, restarts each one, and stops them together.
func deploy(t *testing.T, f *fleet) {
	f.feed()
	defer func() {
		for _, line := range f.warnings() {
			t.Error(line)
		}
	}()

	owners := testutil.Sized([]string{"a", "b"}, []string{"a", "b", "c"})
	f.start(owners...)
	f.awaitWork()
	for range testutil.Sized(1, 3) {
		for _, owner := range owners {
			f.stop(owner)
			f.start(owner) // It finds its session file.
			f.awaitWork()
		}
	}
	for _, name := range f.spec.Features {
		testutil.Until(t, patience, name+" has worked", func() bool { return f.last(workedMessage, name).replica != "" })
	}
	f.stop(owners...)
	f.wantNoOffsetsOnClaimsTopics()
}

// feed sends a backlog, and then more records than slow calls can handle.
func (f *fleet) feed() (stop func()) {
	ctx, cancel := context.WithCancel(f.t.Context())
	testutil.Must(f.t, f.send(200, "good"))
	var feeder sync.WaitGroup
	f.t.Cleanup(feeder.Wait)
	feeder.Go(func() {
		for retry.Sleep(ctx, 2*slowCall) == nil {
			if err := f.send(5, "good"); err != nil && ctx.Err() == nil {
				f.t.Error(err)
			}
		}
	})
	return func() {
		cancel()
		feeder.Wait()
	}
}

// Tools that monitor consumer groups would show such an offset as a growing lag.
func (f *fleet) wantNoOffsetsOnClaimsTopics() {
	admin := kadm.NewClient(f.producer)
	groups, err := admin.ListGroups(f.t.Context())
	testutil.Must(f.t, err)
	for group := range groups {
		if !strings.HasPrefix(group, f.spec.App) {
			continue
		}
		offsets, _ := admin.FetchOffsets(f.t.Context(), group) // The group may have expired meanwhile.
		for topic := range offsets {
			if strings.HasSuffix(topic, "-claims") {
				f.t.Errorf("group %s has an offset on %s", group, topic)
			}
		}
	}
}
