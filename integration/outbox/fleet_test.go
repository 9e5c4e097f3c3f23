//go:build linux

package outbox_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

const partitions = 3

var three = cluster.Kafka{BrokerSession: 3 * time.Second}

// fleet is the relay's processes behind proxies, with the checker of their output.
type fleet struct {
	t       *testing.T
	brokers *cluster.Cluster
	spec    relaySpec
	network *faultproxy.Network
	client  *kgo.Client
	admin   *kadm.Client
	output  *checker
	relays  []*relay

	mu     sync.Mutex
	holder *relay
	token  ownership.Token
	log    []string
}

type relay struct {
	*child.Process
	lines []string // Guarded by fleet.mu.
}

func newFleet(t *testing.T, database string, slots int) *fleet {
	f := &fleet{t: t, brokers: three.ForTest(t), spec: relaySpec{Database: database, Topic: newName(), Slots: slots}}
	f.brokers.StartedOnly(t, "moves partitions and kills brokers")
	for _, address := range f.brokers.Addresses() {
		f.spec.Brokers = append(f.spec.Brokers, address+":9092")
	}
	var err error
	f.network, err = faultproxy.New(faultproxy.NewKafka(), f.spec.Brokers...)
	testutil.Must(t, err)
	t.Cleanup(f.network.Close)
	f.spec.Proxies = f.network.Proxies()
	f.client, err = kgo.NewClient(kgo.SeedBrokers(f.spec.Brokers...), kgo.MetadataMinAge(100*time.Millisecond), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	testutil.Must(t, err)
	t.Cleanup(f.client.Close)
	f.admin = kadm.NewClient(f.client)
	_, err = f.admin.CreateTopic(t.Context(), partitions, 3, nil, f.spec.Topic)
	testutil.Must(t, err)
	f.output = startChecker(t, f.spec.Brokers, f.spec.Topic)
	t.Cleanup(func() { // It runs after the processes have ended.
		if t.Failed() {
			t.Log(strings.Join(f.log, "\n"))
		}
	})
	return f
}

func (f *fleet) checkpoints() string { return f.spec.Topic + "-checkpoints" }

func (f *fleet) until(what string, condition func() bool) {
	f.t.Helper()
	testutil.Until(f.t, patience, what, func() bool { return f.t.Failed() || condition() })
	if f.t.Failed() {
		f.t.FailNow()
	}
}

// replenish starts processes until three run. In the slot mode, each start is a rebalance.
func (f *fleet) replenish() {
	f.relays = slices.DeleteFunc(f.relays, (*relay).Ended)
	for len(f.relays) < 3 {
		r := &relay{}
		name := newName()
		r.Process = child.Start(f.t, name, relayVariable, f.spec, func(line []byte) { f.hear(r, name, string(line)) })
		f.relays = append(f.relays, r)
	}
	for _, r := range f.relays {
		f.awaitLine(r, "open")
	}
}

func (f *fleet) hear(r *relay, name, line string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	r.lines = append(r.lines, line)
	f.log = append(f.log, fmt.Sprintf("%s %s: %.400s", time.Now().Format(time.StampMilli), name, line))
	var token ownership.Token
	if _, err := fmt.Sscanf(line, ownership.Held.String()+" %d", &token); err == nil && token > f.token {
		f.holder = r
		f.token = token
	}
}

func (f *fleet) awaitLine(r *relay, line string) {
	f.t.Helper()
	f.until("a relay says "+line, func() bool {
		f.mu.Lock()
		defer f.mu.Unlock()
		return slices.Contains(r.lines, line)
	})
}

// leader returns the process with the highest token.
func (f *fleet) leader() (*relay, ownership.Token) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.holder, f.token
}

// replaceLeader applies a fault to the leader, and waits for a higher token.
func (f *fleet) replaceLeader(fault func(*relay)) (*relay, ownership.Token) {
	former, token := f.leader()
	fault(former)
	f.until("another relay leads", func() bool {
		now, _ := f.leader()
		return now != former
	})
	return former, token
}

// awaitOutput waits until a relay has sent a new batch, and the output has grown.
func (f *fleet) awaitOutput() {
	f.t.Helper()
	before := f.output.records.Load()
	f.strike(faultproxy.Rule{Ops: "Produce", Table: f.spec.Topic})
	f.until("the output grows", func() bool { return f.output.records.Load() > before })
}

// strike applies a rule to one request. It repeats a rule that forwards until the broker has applied the request.
func (f *fleet) strike(rule faultproxy.Rule) *faultproxy.Firing {
	f.t.Helper()
	for range 100 {
		hit := f.awaitHit(f.network.Add(rule))
		if response := hit.Seen().Response; rule.Fate != faultproxy.Forward || response != nil && response.Applied {
			return hit
		}
	}
	f.t.Fatalf("the brokers apply no %s", rule.Ops)
	return nil
}

func (f *fleet) awaitHit(fault *faultproxy.Fault) *faultproxy.Firing {
	f.t.Helper()
	f.until("the fault hits a request", func() bool {
		hits := fault.Firings()
		return len(hits) > 0 && wake.IsClosed(hits[0].Known())
	})
	return fault.Firings()[0]
}

// readToEnd lets the checker see all records, including any duplicates at the end.
func (f *fleet) readToEnd() {
	for partition := range int32(partitions) {
		testutil.Must(f.t, f.client.ProduceSync(f.t.Context(), &kgo.Record{Topic: f.spec.Topic, Partition: partition}).FirstErr())
	}
	f.until("the checker has read all partitions", func() bool { return f.output.ends.Load() == partitions })
}
