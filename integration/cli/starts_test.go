//go:build linux

package cli

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestWorkerContinuesAfterTheBrokerHasExpiredItsOffsets(t *testing.T) {
	cluster.FullOnly(t)
	s := newSite(t, "south", 1, "offsets.retention.minutes=1", "offsets.retention.check.interval.ms=1000")
	_, err := s.admin.CreateTopics(t.Context(), 1, 1, nil, "transfers", "copier-out")
	testutil.Must(t, err)
	s.send(50, kgo.TryCommit)
	stop := s.startWorker("copier", "")
	s.awaitStatus("copier", drained)
	stop()
	testutil.Until(t, 3*time.Minute, "the offsets have expired", func() bool {
		time.Sleep(time.Second)
		offsets, _ := s.admin.FetchOffsets(t.Context(), "copier") // The group is removed too.
		return len(offsets["transfers"]) == 0
	})

	s.send(10, kgo.TryCommit)
	s.startWorker("copier", "")
	s.wantCount("copier", 60)
	replay := regexp.MustCompile(`tenure (sink seek .*)`).FindStringSubmatch(s.log.String())
	if replay == nil {
		t.Fatalf("the log has no command for a replay: %s", s.log.String())
	}
	s.tenure.with(strings.Fields(replay[1])...).start(t, "--yes").want(0, "applied")
	s.wantCount("copier", 120)
}

func TestPrintedCommandsStartARenamedSinkAndASecondOne(t *testing.T) {
	cluster.FullOnly(t)
	f := sharedFixture(t)
	f.exec(t, "CREATE TABLE IF NOT EXISTS %s.journaled (place text, id text, n int, PRIMARY KEY (place, id))", f.name)
	db, source := openPostgreSQL(t, "CREATE TABLE IF NOT EXISTS numbers (sink text, n int)")
	for _, layout := range []string{"journal", "PostgreSQL"} {
		t.Run(layout, func(t *testing.T) {
			t.Parallel()
			name := fmt.Sprint(f.name, "-rename-", layout)
			spec := sinkProcess{Layout: layout, Brokers: f.hosts["kafka"], Nodes: f.hosts["cassandra"], Keyspace: f.name, PostgreSQL: source, Name: name}
			r := &runbook{t: t, f: f, db: db, spec: spec, tenure: command{"--kafka", strings.Join(spec.Brokers, ",")}}
			f.createTopics(t, name)
			startIn := func(group string) {
				singleReplica := fmt.Sprint("--allow-single-replica=", len(spec.Brokers) == 1)
				testutil.Must(t, r.tenure.start(t, "schema", "apply", "--group", group, singleReplica).result())
				r.spec.Group = group
				r.startOwner("")
			}
			obey := func(advice string) {
				printed := regexp.MustCompile(advice + ` with: tenure ([^;"]*)`).FindStringSubmatch(r.awaitStatus(`"change":"group"`))
				r.tenure.with(strings.Fields(printed[1])...).start(t, "--yes").want(0, "applied")
			}
			r.send("1", "2")
			startIn(name)
			r.awaitStored(1, 2)
			r.owner.Leave()

			r.send("3")
			startIn(name + "-renamed")
			obey("continue at its positions")
			r.awaitStored(1, 2, 3)

			startIn(name + "-second")
			obey("start it")
			r.awaitStored(1, 1, 2, 2, 3, 3)
		})
	}
}
