//go:build linux

package cli

import (
	"cmp"
	"database/sql"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/sqlfence"
)

const drained = `"lag":0,"state":"ok"`

func TestPrintedSeekRepairsADeletedGroup(t *testing.T) {
	cluster.FullOnly(t)
	s := newSite(t, "north", 1)
	_, err := s.admin.CreateTopics(t.Context(), 1, 1, nil, "transfers", "ledger-out")
	testutil.Must(t, err)
	s.send(4, kgo.TryCommit)
	stop := s.startWorker("ledger", "ledger-state")
	s.awaitStatus("ledger", drained)
	stop()
	deleted, err := s.admin.DeleteGroup(t.Context(), "ledger")
	testutil.Must(t, cmp.Or(err, deleted.Err))
	s.send(4, kgo.TryCommit)
	stop = s.startWorker("ledger", "ledger-state")
	s.awaitStatus("ledger", "blocked")
	stop()
	s.startWorker("ledger", "ledger-state")
	s.awaitStatus("ledger", `"owner":"a`)
	var row struct{ Remedy string }
	testutil.Must(t, json.Unmarshal([]byte(s.awaitStatus("ledger", "remedy")), &row))
	s.tenure.with(strings.Fields(row.Remedy)[1:]...).start(t, "--yes").want(0, "nothing is lost or repeated")
	s.wantCount("ledger", 8)
}

// TestMoveToAnotherCluster follows docs/operations/recovery.md with MirrorMaker 2. The groups "late…" stop 200 records early, and keep their
// translated offsets.
func TestMoveToAnotherCluster(t *testing.T) {
	cluster.FullOnly(t)
	east, west := newSite(t, "east", 1), newSite(t, "west", 3)
	db, fence := openMovedTable(t)
	topics := []string{"transfers", "ledger-out", "copier-out", "late-ledger-out", "late-copier-out"}
	_, err := east.admin.CreateTopics(t.Context(), 1, 1, nil, topics...)
	testutil.Must(t, err)
	startAll := func(s *site, prefix string) map[string]func() {
		return map[string]func(){
			prefix + "ledger": s.startWorker(prefix+"ledger", prefix+"ledger-state"),
			prefix + "copier": s.startWorker(prefix+"copier", ""),
			prefix + "sink":   s.startSink(prefix+"sink", fence),
		}
	}
	drain := func(prefix string) {
		for group, stop := range startAll(east, prefix) {
			if group == "sink" { // It shares the database with late-sink.
				east.awaitStatus(group, "second sink")
				east.tenure.start(t, "sink", "accept", group, "transfers", "--yes").want(0, "applied")
			}
			east.awaitStatus(group, drained)
			stop()
		}
	}
	east.send(7, kgo.TryAbort)
	east.send(1000, kgo.TryCommit)
	drain("late-")
	east.send(200, kgo.TryCommit)
	drain("")
	east.swapCheckpoint("1200")

	mirror(east, west, append(topics, "ledger-state", "late-ledger-state", "relay-checkpoints"), "late-ledger", "late-copier", "late-sink")
	ends, err := west.admin.ListEndOffsets(t.Context(), "transfers")
	testutil.Must(t, err)
	for _, group := range []string{"ledger", "copier", "sink"} {
		testutil.Must(t, west.admin.CommitAllOffsets(t.Context(), group, ends.Offsets()))
	}
	startAll(west, "")
	startAll(west, "late-")
	for _, group := range []string{"ledger", "sink"} {
		west.awaitStatus(group, "has moved from another cluster")
		west.tenure.start(t, "sink", "seek", group, "transfers", "--end", "--yes").want(0, "applied")
		t.Log(west.awaitStatus("late-"+group, "the group's translated offset"))
		west.tenure.start(t, "sink", "seek", "late-"+group, "transfers/0", fmt.Sprint("--offset=", ends["transfers"][0].Offset-200), "--yes").want(0, "applied")
	}
	west.send(1, kgo.TryCommit)

	for _, group := range []string{"ledger", "late-ledger", "copier"} {
		west.wantCount(group, 1201)
	}
	for _, group := range []string{"sink", "late-sink"} {
		west.awaitStatus(group, drained)
		var rows int
		if err := db.QueryRow("SELECT count(*) FROM moved WHERE sink = $1", group).Scan(&rows); err != nil || rows != 1201 {
			t.Errorf("%s has %d rows, want 1201: %v", group, rows, err)
		}
	}
	if got := west.swapCheckpoint("1201") + " " + west.swapCheckpoint("1202"); got != "1200 1201" {
		t.Errorf("the checkpoints are %s", got)
	}
	for text, want := range map[string]int{"may repeat output": 1, "the checkpoint comes from another cluster": 1, "tenure sink": 0} {
		if strings.Count(west.log.String(), text) != want {
			t.Errorf("want %d lines with %q in:\n%s", want, text, west.log.String())
		}
	}
}

func (s *site) wantCount(group string, want int) {
	s.t.Helper()
	s.awaitStatus(group, drained)
	output := s.read(group + "-out")
	if last := output[len(output)-1]; len(output) != want || last != "" && last != fmt.Sprint(want) {
		s.t.Errorf("%s has %d outputs and the count %q, want %d", group, len(output), last, want)
	}
}

func openMovedTable(t *testing.T) (*sql.DB, *sqlfence.Fence) {
	db, _ := openPostgreSQL(t, "CREATE TABLE moved (sink text)")
	fence, err := sqlfence.New(t.Context(), db, sqlfence.Config{Dialect: sqlfence.PostgreSQL})
	testutil.Must(t, err)
	return db, fence
}

// mirror runs the manual's configuration until the topics are equal and the groups have offsets.
func mirror(east, west *site, topics []string, groups ...string) {
	t := east.t
	page, err := os.ReadFile("../../docs/operations/recovery.md")
	testutil.Must(t, err)
	properties := regexp.MustCompile("(?s)```properties(.*?)```").FindStringSubmatch(string(page))[1]
	properties = strings.NewReplacer("east:", east.brokers[0]+":", "west:", west.brokers[0]+":").Replace(properties)
	properties += "offset-syncs.topic.replication.factor=1\n" // The east has one broker.
	properties += "emit.checkpoints.interval.seconds=2\nsync.group.offsets.interval.seconds=2\n"
	file := filepath.Join(t.TempDir(), "mirror.properties")
	testutil.Must(t, os.WriteFile(file, []byte(properties), 0o600))
	java := cluster.MirrorMaker(t)
	maker := start(t, java[0], append(java[1:], file)...)
	await := func(what string, done func() bool) {
		testutil.Until(t, 2*patience, "the mirror has copied "+what, func() bool {
			time.Sleep(time.Second)
			return done()
		})
	}
	for _, topic := range topics {
		await(topic, func() bool { return slices.Equal(east.read(topic), west.read(topic)) })
	}
	for _, group := range groups {
		await(group, func() bool {
			offsets, _ := west.admin.FetchOffsets(t.Context(), group)
			return len(offsets) > 0
		})
	}
	testutil.Must(t, maker.Process.Kill())
	_ = maker.Wait()
}
