//go:build linux

package upgrade_test

import (
	"net"
	"strings"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/testing/slowlink"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/sqlfence"
)

// TestStandbyReplacesAFailingLeaderOfTheOtherVersion drops all packets between a leader and its database.
//
// In one run with PostgreSQL, the standby wrote after 37 s, with the tenures on one Cassandra node and also on one broker.
func TestStandbyReplacesAFailingLeaderOfTheOtherVersion(t *testing.T) {
	cluster.FullOnly(t)
	onBothBackends(t, func(t *testing.T, b backend) {
		released, current := build(t, b.commit, "leader")
		inBothOrders(t, released, current, func(t *testing.T, first, second string) { testFailingLeader(t, b, first, second) })
	})
}

func testFailingLeader(t *testing.T, b backend, leaderBinary, standbyBinary string) {
	d := &deployment{T: t, name: uniqueKeyspace(b.commit)}
	url := d.createDatabase()
	testutil.Must(t, sqlfence.CreateSchema(t.Context(), d.sql, sqlfence.PostgreSQL))
	server := cluster.PostgreSQL.ForTest(t).Addresses()[0]
	link := slowlink.New(t, slowlink.Config{})
	relay, err := faultproxy.NewBalancer(net.JoinHostPort(server, "5432"))
	testutil.Must(t, err)
	defer relay.Down()
	relay.SetLink(link)
	resource := uniqueName()

	leader := d.follow(d.program(leaderBinary, b.kind, b.hosts, b.name, resource, strings.Replace(url, server, relay.Address(), 1)))
	first := d.awaitEvent(leader, "wrote")
	standby := d.follow(d.program(standbyBinary, b.kind, b.hosts, b.name, resource, url))
	d.awaitEvent(standby, "started")
	link.SetRoundTrip(time.Hour)
	cut := time.Now()

	next := d.awaitEvent(standby, "wrote")
	took := time.Unix(0, next.at).Sub(cut)
	testutil.Figure(t, "replaced after %.1f s", took.Seconds())
	// A second turn of the failing leader would add 33 s.
	if took < 25*time.Second || took > time.Minute || next.number <= first.number {
		t.Errorf("token %d followed token %d, %v after the cut", next.number, first.number, took)
	}

	status, _ := d.tenure(b.current.with("status")).Output() // Its exit status is 1.
	if !strings.Contains(string(status), "FAILING leader") {
		t.Errorf("the status lacks the failing leader:\n%s", status)
	}
	testutil.Must(t, d.tenure(b.released.with("holder", resource)).Run())
}
