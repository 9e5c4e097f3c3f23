package cassandra_test

import (
	"fmt"
	"net"
	"regexp"
	"sync"
	"testing"
	"time"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// The responses for the keyspace and for the table of grants are lost, and so is the request for the journal's table.
func TestOpenResolvesLostSchemaStatements(t *testing.T) {
	cluster.FullOnly(t)
	cfg := blank(t)
	servers := server().ForTest(t)
	var addresses []string
	for _, address := range servers.Addresses() {
		if _, _, err := net.SplitHostPort(address); err != nil {
			address = net.JoinHostPort(address, "9042")
		}
		addresses = append(addresses, address)
	}
	network, err := faultproxy.New(faultproxy.NewCQL(), addresses...)
	testutil.Must(t, err)
	t.Cleanup(network.Close)
	faults := []*faultproxy.Fault{
		network.Add(faultproxy.Rule{Statement: regexp.MustCompile("^CREATE KEYSPACE"), Reply: faultproxy.Drop}),
		network.Add(faultproxy.Rule{Statement: regexp.MustCompile("^CREATE TABLE .*tenure_ownership"), Reply: faultproxy.Drop}),
		network.Add(faultproxy.Rule{Statement: regexp.MustCompile("^CREATE TABLE .*tenure_journal"), Fate: faultproxy.Withhold}),
	}
	watcher := network.Add(faultproxy.Rule{Statement: regexp.MustCompile("^CREATE"), Times: -1})

	nodes := plain(servers)
	nodes.Dialer = network
	nodes.Timeout = 2 * time.Second
	db, err := cassandra.Open(t.Context(), nodes, cfg)
	testutil.Must(t, err)
	defer db.Close(t.Context())
	testutil.Must(t, db.ChangeSchema(t.Context(), createStarts(cfg)))
	_, err = db.Journal(t.Context(), "starts")
	testutil.Must(t, err)

	for _, fault := range faults {
		lost := fault.Firings()[0]
		for _, other := range watcher.Firings() {
			if text := other.Request.Statements[0].Text; text == lost.Request.Statements[0].Text && other.Server != lost.Server {
				t.Errorf("%.60s went to %s and %s", text, lost.Server, other.Server)
			}
		}
	}
}

func TestReplicasOpenAtOnceWithAShortTimeout(t *testing.T) {
	testutil.Soak(t)
	nodes := plain(server().ForTest(t))
	nodes.Timeout = 600 * time.Millisecond
	var all sync.WaitGroup
	for range 4 {
		cfg := blank(t)
		for i := range 3 {
			all.Go(func() {
				cfg := cfg
				cfg.Owner = fmt.Sprint("replica-", i)
				if err := startService(t.Context(), nodes, cfg, createStarts(cfg)); err != nil {
					t.Error(err)
				}
			})
		}
	}
	all.Wait()
}
