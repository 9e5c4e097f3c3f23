package main

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestJobStaysListedAfterItsGroupIsRemoved(t *testing.T) {
	testutil.SkipIfShort(t)
	t.Parallel()
	c, fake := onKafka(t)
	client, err := kgo.NewClient(fake.options()...)
	testutil.Must(t, err)
	defer client.Close()
	admin := kadm.NewClient(client)
	_, err = admin.CreateTopic(t.Context(), 1, 1, nil, "insurance-claims")
	testutil.Must(t, err)
	testutil.Must(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "insurance-claims", Key: []byte("claim/1"), Value: []byte("{}")}).FirstErr())
	flag, _ := daily()
	c.want(1, "", "run", flag, "plain", "--", "false")
	c.want(1, "", "--group=app", "run", flag, "grouped", "--", "false")
	c.want(1, "", "--group=service", "run", "--queue", flag, "queued", "--", "false")
	testutil.Until(t, patience, "no group is left", func() bool {
		groups, err := admin.ListGroups(t.Context())
		testutil.Must(t, err)
		_, _ = admin.DeleteGroups(t.Context(), groups.Groups()...)
		return len(groups) == 0
	})
	names := []string{"plain", "grouped", "queued"}
	for i, name := range names {
		if out := c.want(0, name, "--json", "status", "jobs"); strings.Count(out, "\n") != len(names)-i {
			t.Errorf("after %d jobs were forgotten:\n%s", i, out)
		}
		if row := c.jobStatus(name); row.State != "failed" || row.Overdue == 0 {
			t.Errorf("%s has the status %+v", name, row)
		}
		c.want(0, "is forgotten", "job", "forget", name)
	}
	c.wantSilence("--json", "status", "jobs")
}

func TestGroupsShareTheRequestsOfAListing(t *testing.T) {
	testutil.SkipIfShort(t)
	t.Parallel()
	const count = 30
	c, fake := onKafka(t)
	flag, _ := daily()
	var all sync.WaitGroup
	for i := range count {
		all.Go(func() { c.want(0, "", "run", "--timeout=1m", flag, fmt.Sprint("job-", i), "--", "true") })
	}
	all.Wait()
	var requests atomic.Int64
	fake.Control(func(kmsg.Request) (kmsg.Response, error, bool) {
		requests.Add(1)
		return nil, nil, false
	})
	out := c.want(0, "", "--json", "status", "jobs")
	if listed := strings.Count(out, `"state":"completed"`); listed != count || requests.Load() >= 2*count {
		t.Errorf("%d requests listed %d of %d jobs", requests.Load(), listed, count)
	}
}
