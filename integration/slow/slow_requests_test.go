package slow

import (
	"context"
	"testing"
	"time"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/slowlink"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestLeaderWorksIfEveryRequestTakesThreeSeconds(t *testing.T) {
	testutil.FullOnly(t)
	f := newFixtureOn(t, cluster.Cassandra{Nodes: 1})
	link := f.newLink(slowlink.Config{RoundTrip: 3 * time.Second})
	ctx, cancel := context.WithTimeout(f.ctx, 8*time.Minute)
	defer cancel()

	began := time.Now()
	plain, err := f.connectPlain(link)
	testutil.Must(t, err)
	_, err = plain.claim(ctx, uniqueName("claim"), 1)
	testutil.Must(t, err)
	plainTook := time.Since(began)

	began = time.Now()
	p, journal, err := f.start(link)
	testutil.Must(t, err)
	started := time.Since(began)
	tenure, err := p.db.Acquire(ctx, uniqueName("leader"))
	testutil.Must(t, err)
	w, err := journal.TakeOver(ctx, tenure, tenure.Resource())
	testutil.Must(t, err)
	var writes []time.Duration
	for range 3 {
		_, err := w.Write(ctx, cassandra.CQL("UPDATE "+f.keyspace+".document SET content = 0x01 WHERE name = ?", tenure.Resource()))
		testutil.Must(t, err)
		writes = append(writes, time.Since(began).Round(time.Second))
	}
	testutil.Figure(t, "requests of 3 s: the leader has started after %.0f s, and written after %v; plain gocql's first LWT ends after %.0f s",
		started.Seconds(), writes, plainTook.Seconds())
	if tenure.Context().Err() != nil {
		t.Errorf("the tenure is %v: %v", tenure.State(), tenure.Err())
	}
}
