//go:build linux

package state_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

const (
	partitions = 6
	patience   = 3 * time.Minute
)

// fleet runs the processes of one group.
type fleet struct {
	t        *testing.T
	cluster  *cluster.Cluster
	client   *kgo.Client
	admin    *kadm.Client
	spec     childSpec
	members  []*member // Those that run, the oldest first.
	started  int
	binaries []string // The members use them in turn.
	events   tally
	servers  sync.Map // The HTTP address of each running *member that has one.

	rareFlawsAllowed atomic.Int32
	rareFlawsSent    int
}

// member is a process with its own proxies.
type member struct {
	*child.Process
	name    string
	network *faultproxy.Network
	events  tally
}

// tally collects events.
type tally struct {
	mu     sync.Mutex
	events []event
}

func (t *tally) add(e event) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.events = append(t.events, e)
}

func (t *tally) count(kind eventKind) (n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range t.events {
		if e.Kind == kind {
			n++
		}
	}
	return n
}

// troubled returns the number of resources for which a trouble has contained the text.
func (t *tally) troubled(text string) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	resources := map[string]bool{}
	for _, e := range t.events {
		if e.Kind == trouble && strings.Contains(e.Detail, text) {
			resources[e.Resource] = true
		}
	}
	return len(resources)
}

// next returns a condition that holds after another event of the kind.
func (t *tally) next(kind eventKind) func() bool {
	before := t.count(kind)
	return func() bool { return t.count(kind) > before }
}

var fleets int

func newFleet(t *testing.T, c *cluster.Cluster) *fleet {
	c.StartedOnly(t, "moves leaders and reads the requests")
	fleets++
	group := fmt.Sprint(cluster.RunName("ledger"), "-", fleets)
	f := &fleet{t: t, cluster: c, binaries: []string{os.Args[0]}}
	f.client = f.newClient(kgo.UnknownTopicRetries(-1))
	t.Cleanup(f.client.Close)
	f.admin = kadm.NewClient(f.client)
	f.spec = childSpec{Out: group + "-out", Dead: group + "-dead", Changelog: group + "-state"}
	f.spec.Config = kafka.Config{
		Group:             group,
		Topics:            []string{group + "-credits", group + "-debits"},
		Owner:             "test",
		Timing:            ownership.Timing{TTL: 5 * time.Second, Drain: 2 * time.Second},
		AllowShortSession: true,
	}
	brokers, err := f.admin.ListBrokers(t.Context())
	testutil.Must(t, err)
	for _, broker := range brokers {
		f.spec.Brokers = append(f.spec.Brokers, net.JoinHostPort(broker.Host, fmt.Sprint(broker.Port)))
	}
	f.createTopics()
	return f
}

func (f *fleet) newClient(opts ...kgo.Opt) *kgo.Client {
	cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(f.cluster.Addresses()...), kgo.MetadataMinAge(100*time.Millisecond))...)
	testutil.Must(f.t, err)
	return cl
}

func (f *fleet) logf(format string, args ...any) {
	fmt.Fprintln(f.t.Output(), time.Now().Format("15:04:05.000"), fmt.Sprintf(format, args...))
}

// await waits until check returns nil. It ends the test early if that has failed or a member has exited.
func (f *fleet) await(check func() error) {
	f.t.Helper()
	testutil.Await(f.t, patience, func() error {
		for _, m := range f.members {
			if m.Ended() {
				f.t.Errorf("%s has exited", m.name)
			}
		}
		if f.t.Failed() {
			f.t.FailNow()
		}
		return check()
	})
}

func (f *fleet) until(what string, condition func() bool) {
	f.t.Helper()
	f.await(func() error {
		if !condition() {
			return errors.New("still waiting until " + what)
		}
		return nil
	})
}

// newNetwork returns the proxies for one member.
func (f *fleet) newNetwork() *faultproxy.Network {
	network, err := faultproxy.New(faultproxy.NewKafka(), f.spec.Brokers...)
	testutil.Must(f.t, err)
	f.t.Cleanup(network.Close)
	return network
}

func (f *fleet) start(network *faultproxy.Network) *member {
	f.started++
	m := &member{name: fmt.Sprint("member-", f.started), network: network}
	spec := f.spec
	spec.Config.Owner = m.name
	spec.Proxies = network.Proxies()
	m.Process = child.StartBinary(f.t, f.binaries[f.started%len(f.binaries)], m.name, childVariable, spec, func(line []byte) { f.receive(m, line) })
	f.members = append(f.members, m)
	return m
}

func (f *fleet) receive(m *member, line []byte) {
	var e event
	if err := json.Unmarshal(line, &e); err != nil || strings.Contains(e.Detail, "does not match") {
		f.t.Errorf("%s reports %s", m.name, line)
	}
	if e.Kind == listening {
		f.servers.Store(m, e.Detail)
	}
	m.events.add(e)
	f.events.add(e)
	if !slices.Contains(flaws, flaw(e.Kind)) {
		summary, _, _ := strings.Cut(e.Detail, "\n")
		f.logf("  %s: %s %s %s", m.name, e.Kind, e.Resource, summary)
	}
}

func (f *fleet) kill(m *member) {
	if m.Ended() {
		f.t.Fatalf("%s has exited", m.name)
	}
	m.Kill()
	f.forget(m)
}

func (f *fleet) stop(m *member) {
	m.Leave()
	if m.events.count(closed) == 0 {
		f.t.Fatalf("%s has exited without Close", m.name)
	}
	f.forget(m)
}

func (f *fleet) stopAll() {
	for _, m := range f.members {
		m.EndInput()
	}
	for len(f.members) > 0 {
		f.stop(f.members[0])
	}
}

func (f *fleet) forget(m *member) {
	f.logf("  %s has ended", m.name)
	f.servers.Delete(m)
	f.members = slices.DeleteFunc(f.members, func(other *member) bool { return other == m })
}

// awaitBalance waits until each member has a share, with the same partitions of both topics.
func (f *fleet) awaitBalance() {
	f.t.Helper()
	f.until("the group is balanced", func() bool {
		groups, _ := f.admin.DescribeGroups(f.t.Context(), f.spec.Config.Group)
		group := groups[f.spec.Config.Group]
		if group.State != "Stable" || len(group.Members) != len(f.members) {
			return false
		}
		total := 0
		for _, m := range group.Members {
			share := (&kadm.DescribedGroup{Members: []kadm.DescribedGroupMember{m}}).AssignedPartitions()
			if !maps.Equal(share[f.credits()], share[f.debits()]) {
				f.t.Fatalf("a member has the partitions %v", share.Sorted())
			}
			if len(share[f.credits()]) == 0 {
				return false
			}
			total += len(share[f.credits()])
		}
		return total == partitions
	})
}
