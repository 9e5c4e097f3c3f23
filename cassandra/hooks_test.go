package cassandra

import (
	"fmt"
	"log"
	"slices"
	"sync"
	"testing"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// eventLog records OnTrouble and OnUnknown events.
type eventLog struct {
	mu       sync.Mutex
	troubles []error
	unknowns []string
}

func (l *eventLog) OnTrouble(e ownership.TroubleEvent) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.troubles = append(l.troubles, e.Err)
}

func (l *eventLog) OnUnknown(e ownership.UnknownEvent) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unknowns = append(l.unknowns, fmt.Sprintf("%s %s: %v", e.Op, e.Resource, e.Resolved))
}

func TestUnknownOutcomesReachHooks(t *testing.T) {
	hook := &eventLog{}
	withFixture(t, func(c *FenceConfig) { c.Hooks = ownership.Hooks{hook} }, func(s *fixture) {
		s.fail(cqlfake.Fault{Answer: cqlfake.Timeout, Apply: true})
		s.want(s.write(s.Context(), put(1, "a")), fence.Accepted, nil)
		s.fail(cqlfake.Fault{Answer: cqlfake.Timeout, Times: maxSends})
		s.want(s.write(s.Context(), put(2, "a")), fence.Accepted, nil)
		s.c.Inject(cqlfake.Fault{Table: "shelf", Answer: cqlfake.Timeout})
		s.takeOver(2)
		want := []string{
			"end transaction r: unknown", "end transaction r: applied", "end transaction r: unknown", "end transaction r: not applied",
			"take over r: unknown", "take over r: applied",
		}
		if !slices.Equal(hook.unknowns, want) {
			s.Errorf("%q, want %q", hook.unknowns, want)
		}
	})
}

func TestWriterLogsTheEndOfAnOutage(t *testing.T) {
	warnings := &testutil.Warnings{}
	withFixture(t, func(c *FenceConfig) { c.Hooks = ownership.Hooks{ownership.NewLogHook(warnings.Logger())} }, func(s *fixture) {
		warnings.Take()
		s.fail(cqlfake.Fault{Answer: cqlfake.Unavailable, Times: 3})
		s.want(s.write(s.Context(), put(1, "a")), fence.Accepted, nil)
		warnings.Want(s, "kind=outage resource=r ", "msg=recovered kind=outage resource=r ")
	})
}

func TestDriverDoesNotRepeatALogLine(t *testing.T) {
	output := &testutil.Warnings{}
	defer log.SetOutput(log.Writer())
	log.SetOutput(output)
	cluster := gocql.NewCluster("node")
	testutil.Must(t, Configure(cluster, Config{Keyspace: "app"}))
	for i := range 100 {
		cluster.Logger.Printf("node %d is down", i%2)
	}
	output.Want(t, "node 0 is down", "node 1 is down")
}
