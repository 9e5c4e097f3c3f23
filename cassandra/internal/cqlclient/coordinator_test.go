package cqlclient

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/internal/testing/drivertest"
)

func host(i int) *gocql.HostInfo { return drivertest.Host(byte(i)) }

// testPolicy is a policy that knows hosts 1 to n and no ring, and a clock.
func testPolicy(n int) (*Policy, *time.Time) {
	p := NewPolicy("", gocql.RoundRobinHostPolicy())
	now := time.Unix(0, 0)
	p.now = func() time.Time { return now }
	p.Init(&gocql.Session{})
	for i := n; i > 0; i-- { // in the wrong order
		p.AddHost(host(i))
	}
	return p, &now
}

// pick returns what the policy chooses for a request, in its order.
func pick(p *Policy, r Route, wanted int) []string {
	t := &requestState{route: r}
	next := p.Pick((&gocql.Query{}).WithContext(context.WithValue(context.Background(), requestKey{}, t)))
	var ids []string
	for h := next(); h != nil && len(ids) < wanted; h = next() {
		ids = append(ids, h.Info().HostID())
		h.Mark(gocql.ErrTimeoutNoResponse) // is not listened to
		if t.host != h.Info().HostID() || t.policy != p {
			return []string{"the trip does not know its host"}
		}
	}
	return ids
}

func key(s string) Route { return Route{Key: []byte(s)} }

// Every process chooses the same coordinator for a partition, every time.
func TestPolicyIsStable(t *testing.T) {
	p, _ := testPolicy(5)
	q, _ := testPolicy(5)
	q.RemoveHost(host(3))
	q.AddHost(host(3))
	first := map[string]bool{}
	for i := range 50 {
		r := key(fmt.Sprint(i))
		a, b := pick(p, r, 5), pick(q, r, 5)
		if len(a) != 5 || !slices.Equal(a, b) || !slices.Equal(a, pick(p, r, 5)) {
			t.Fatalf("partition %d: %v, %v", i, a, b)
		}
		first[a[0]] = true
	}
	if len(first) != 5 {
		t.Errorf("only %d hosts ever come first", len(first))
	}
}

// gocql reconnects to a node's old address while it reads the new one, so it can report the old one at any point.
func TestMovedNodeKeepsItsNewAddress(t *testing.T) {
	for late := range 4 {
		p, _ := testPolicy(0)
		old, moved := host(1), host(1)
		p.AddHost(old)
		events := []func(){
			func() { p.RemoveHost(old) },
			func() { p.AddHost(moved) },
			func() { p.HostUp(moved) },
		}
		for _, event := range slices.Insert(events, late, func() { p.AddHost(old) }) {
			event()
		}
		if got := p.candidates(Route{}, nil); len(got) != 1 || got[0] != moved {
			t.Errorf("with the old address added after %d events, requests do not go to the new one: %v", late, got)
		}
	}
}

// One that does not answer is left alone by the next request, of any partition,
// until a single one tries it again.
func TestPolicyAvoidsTheSilent(t *testing.T) {
	p, now := testPolicy(3)
	r := key("x")
	order := pick(p, r, 3)
	silent, second := order[0], order[1]

	p.report(silent, context.DeadlineExceeded)
	if got := pick(p, r, 3); got[0] != second || got[2] != silent {
		t.Fatalf("after a silence: %v, want %s first and %s last", got, second, silent)
	}
	p.report(silent, context.Canceled)
	p.report(silent, nil) // a late answer to somebody
	if got := pick(p, r, 1); got[0] != silent {
		t.Fatalf("it answers again: %v", got)
	}
	p.report(silent, gocql.ErrTimeoutNoResponse)
	*now = now.Add(firstAvoidance)
	if got := pick(p, r, 1); got[0] != silent {
		t.Fatalf("after a while: %v, want it tried again", got)
	}
	if got := pick(p, r, 1); got[0] != second {
		t.Fatalf("while that is under way: %v, want the others elsewhere", got)
	}
	p.report(silent, context.DeadlineExceeded)
	*now = now.Add(firstAvoidance)
	if got := pick(p, r, 1); got[0] != second {
		t.Fatalf("silent again: %v, want it left alone for longer", got)
	}
	*now = now.Add(maxAvoidance)
	if got := pick(p, r, 1); got[0] != silent {
		t.Fatalf("after the longest while: %v", got)
	}
	p.report(silent, context.DeadlineExceeded)
	p.HostUp(host(int(silent[len(silent)-1] - '0')))
	if got := pick(p, r, 1); got[0] != silent {
		t.Fatalf("the cluster says that it is up: %v", got)
	}
	// Nobody answers: somebody must be asked all the same.
	for _, h := range order {
		p.report(h, context.DeadlineExceeded)
	}
	if got := pick(p, r, 3); len(got) != 3 {
		t.Fatalf("nobody answers: %v", got)
	}
}

// Where all hosts are avoided, requests go round: one that has just failed, with a
// statement whose preparation hangs for example, is not asked again at once.
func TestPolicyGoesRoundTheSilent(t *testing.T) {
	p, now := testPolicy(3)
	r := key("x")
	for range 3 { // one is to be avoided for longer than the others
		p.report(host(1).HostID(), context.DeadlineExceeded)
	}
	var asked []string
	for range 12 {
		h := pick(p, r, 1)[0]
		asked = append(asked, h)
		*now = now.Add(time.Second)
		p.report(h, context.DeadlineExceeded)
	}
	for i := range asked[1:] {
		if asked[i] == asked[i+1] {
			t.Fatalf("asked twice in a row: %v", asked)
		}
	}
	p.report(asked[10], nil)
	if got := pick(p, r, 1); got[0] != asked[10] {
		t.Errorf("one answers: %v, want %s", got, asked[10])
	}
}

// A coordinator that says that others did not answer may be right, once.
func TestPolicyDoubts(t *testing.T) {
	p, _ := testPolicy(3)
	r := key("x")
	first := pick(p, r, 1)[0]
	timeout := serverError{code: gocql.ErrCodeWriteTimeout}
	p.report(first, timeout)
	if got := pick(p, r, 1); got[0] != first {
		t.Fatalf("after one server timeout: %v", got)
	}
	p.report(first, nil)
	p.report(first, timeout)
	if got := pick(p, r, 1); got[0] != first {
		t.Fatalf("an answer in between: %v", got)
	}
	p.report(first, timeout)
	if got := pick(p, r, 1); got[0] == first {
		t.Fatalf("after two server timeouts in a row: %v", got)
	}
}

// A request that had no time says nothing about its coordinator.
func TestPolicyPatience(t *testing.T) {
	p, now := testPolicy(3)
	first := pick(p, key("x"), 1)[0]
	tr := &requestState{}
	tr.report(context.DeadlineExceeded) // never got as far as a host
	tr.setHost(p, first)
	*now = now.Add(minResponseTime - 1)
	tr.report(context.DeadlineExceeded)
	if got := pick(p, key("x"), 1); got[0] != first {
		t.Fatalf("after a hurry: %v", got)
	}
	*now = now.Add(1)
	tr.report(context.DeadlineExceeded)
	if got := pick(p, key("x"), 1); got[0] == first {
		t.Fatalf("after a silence: %v", got)
	}
}

// Where no request has that long, a silent coordinator is found out all the same.
func TestPolicyPatienceEnds(t *testing.T) {
	p, now := testPolicy(3)
	first := pick(p, key("x"), 1)[0]
	for range 2 {
		tr := &requestState{}
		tr.setHost(p, first)
		*now = now.Add(minResponseTime / 2)
		tr.report(context.DeadlineExceeded)
	}
	if got := pick(p, key("x"), 1); got[0] == first {
		t.Errorf("after two silences in a row: %v", got)
	}
}

func TestPolicyOnly(t *testing.T) {
	p, _ := testPolicy(3)
	p.report(host(2).HostID(), context.DeadlineExceeded)
	if got := pick(p, Route{Host: host(2).HostID()}, 3); !slices.Equal(got, []string{host(2).HostID()}) {
		t.Errorf("only host-2: %v", got)
	}
	if got := pick(p, Route{Host: host(9).HostID()}, 3); got != nil {
		t.Errorf("only a host that is not there: %v", got)
	}
}

// Under LOCAL_SERIAL no coordinator of another data centre is ever chosen. These
// hosts tell none.
func TestPolicyDataCenter(t *testing.T) {
	p := NewPolicy("dc1", nil)
	p.Init(&gocql.Session{})
	p.AddHost(host(1))
	p.SetPartitioner("Murmur3Partitioner")
	if got := pick(p, key("x"), 1); got != nil {
		t.Errorf("a foreign host was chosen: %v", got)
	}
}

// Queries that are not ours go by the policy that was there before.
func TestPolicyLeavesOthersAlone(t *testing.T) {
	rest := gocql.SingleHostReadyPolicy(gocql.RoundRobinHostPolicy())
	p := NewPolicy("", rest)
	p.Init(&gocql.Session{})
	if p.Ready() {
		t.Error("ready without a host")
	}
	p.AddHost(host(1))
	p.HostUp(host(1))
	if !p.Ready() {
		t.Error("the rest is ready, and yet it is not")
	}
	p.report(host(1).HostID(), context.DeadlineExceeded)
	for _, q := range []gocql.ExecutableQuery{nil, &gocql.Query{}} {
		if h := p.Pick(q)(); h == nil || h.Info().HostID() != host(1).HostID() {
			t.Errorf("a foreign query goes to %v", h)
		}
	}
	p.HostDown(host(1))
	if h := p.Pick(&gocql.Query{})(); h != nil {
		t.Error("the rest does not hear of events")
	}
	if plain, _ := testPolicy(1); plain.Ready() {
		t.Error("ready without a connection")
	}
}

// A process that sent DDL to another node than the other processes could create a table twice.
func TestSchemaChangesAvoidOnlyUnavailableHosts(t *testing.T) {
	ddl := Route{changesSchema: true}
	for err, avoided := range map[error]bool{
		serverError{gocql.ErrCodeInvalid, "table t does not exist"}:                          false,
		serverError{gocql.ErrCodeServer, "java.lang.IllegalArgumentException: Unknown CF 1"}: false,
		serverError{gocql.ErrCodeReadFailure, "UNKNOWN"}:                                     false,
		errBehind: false,
		serverError{gocql.ErrCodeOverloaded, "overloaded"}: true,
		gocql.ErrTimeoutNoResponse:                         true,
	} {
		p, _ := testPolicy(3)
		first := pick(p, ddl, 1)[0]
		p.report(first, err)
		p.report(first, err)
		if pick(p, Route{}, 1)[0] == first {
			t.Errorf("after %v, other requests still use the host", err)
		}
		if moved := pick(p, ddl, 1)[0] != first; moved != avoided {
			t.Errorf("after %v, DDL avoids the host: %t, want %t", err, moved, avoided)
		}
	}
}
