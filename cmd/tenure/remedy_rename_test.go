package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

const (
	renameAdvice     = `if group "app", which is at offset 3, was renamed`
	secondSinkAdvice = "if this is a second sink"
)

// commandAfter returns the command that follows an advice, and checks that the status and the owner's log print the same.
func (s *site) commandAfter(group, advice string) string {
	s.Helper()
	command := regexp.MustCompile(regexp.QuoteMeta(advice) + `[^;]*with: (tenure [^;\n]*)`)
	status := command.FindStringSubmatch(s.want(0, advice, "status", "sink", group))
	if status == nil || !strings.Contains(s.log.String(), status[0]) {
		s.Fatalf("the status has %q, and the log:\n%s", status, s.log)
	}
	return status[1]
}

// withSecondPartition stores 1, 2 and 4 from the first partition and 100 from the second. It then sends 8 and 200.
func (s *site) withSecondPartition() numberSink {
	sendToSecond := func(value string) {
		testutil.Must(s.T, s.client.ProduceSync(s.Context(), &kgo.Record{Topic: "orders", Partition: 1, Value: []byte(value)}).FirstErr())
	}
	s.must(s.admin.UpdatePartitions(s.Context(), 2, "orders"))
	s.connect()
	sendToSecond("100")
	table := s.storeNumbers()
	s.send("orders", "8")
	sendToSecond("200")
	return table
}

func (s *site) copyOffsets(group string, offsets ...int64) {
	var copied kadm.Offsets
	for partition, offset := range offsets {
		copied.AddOffset("orders", int32(partition), offset, -1)
	}
	testutil.Must(s.T, s.admin.CommitAllOffsets(s.Context(), group, copied))
}

// renameTo runs a sink in a new group, and obeys the first printed command.
func (s *site) renameTo(group string, table numberSink) {
	s.Helper()
	stop := s.startSinkIn(group, table, 0)
	s.obey(printedCommand.FindString(s.want(0, "was renamed", "status", "sink", group)))
	settle()
	stop()
}

// wantStored also looks that nothing follows.
func (s numberSink) wantStored(want ...int) {
	s.Helper()
	settle()
	s.awaitStored(want...)
}

func TestPrintedCommandStartsASinkBesideAnotherGroup(t *testing.T) {
	testutil.SkipIfShort(t)
	onEachSite(t, map[string]func(*site){
		"rename": func(s *site) {
			table := s.withSecondPartition()
			s.startSinkIn("renamed", table, 0)()
			s.startSinkIn("renamed", table, 0)
			table.wantStored(1, 2, 4, 100)
			s.obey(s.commandAfter("renamed", renameAdvice))
			table.wantStored(1, 2, 4, 8, 100, 200)
			s.wantHealthy("--group=renamed")
		},
		"second sink": func(s *site) {
			table := s.withSecondPartition()
			s.startSinkIn("second", table, 0)
			s.obey(s.commandAfter("second", secondSinkAdvice))
			table.wantStored(1, 1, 2, 2, 4, 4, 8, 100, 100, 200)
			s.wantHealthy("--group=second")
		},
		"commands of the overview": func(s *site) {
			table := s.withSecondPartition()
			s.startSinkIn("renamed", table, 0)
			out := s.overview(1, "BLOCKED partition orders/0.*start it with: tenure [^;]*--kafka", "--group=renamed")
			s.follow(strings.ReplaceAll(out, ";", "\n"), "its positions with")
			table.wantStored(1, 2, 4, 8, 100, 200)
		},
		"second rename": func(s *site) {
			table := s.withSecondPartition()
			s.copyOffsets("renamed", 3, 1)
			s.startSinkIn("renamed", table, 0)()
			s.send("orders", "16")
			s.startSinkIn("third", table, 0)
			s.obey(s.commandAfter("third", `if group "renamed", which is at offset 4, was renamed`))
			table.wantStored(1, 2, 4, 8, 16, 100, 200)
		},
		"decision while the sink is stopped": func(s *site) {
			table := s.withSecondPartition()
			s.startSinkIn("renamed", table, 0)()
			s.want(1, "unknown", "sink", "accept", "renamed", "orders", "app", "--yes", "--timeout=5s")
			s.startSinkIn("renamed", table, 0)
			table.wantStored(1, 2, 4, 8, 100, 200)
		},
		"decision by an added partition": func(s *site) {
			table := s.storeNumbers()
			s.must(s.admin.UpdatePartitions(s.Context(), 2, "orders"))
			s.startSinkIn("renamed", table, 0)
			s.obey("tenure sink accept renamed orders/1 app")
			settle()
			if out := s.want(0, "", "status", "sink", "renamed"); strings.Count(out, "the number of partitions has changed") != 2 {
				s.Errorf("both partitions must block, as they would in the former group:\n%s", out)
			}
		},
		"former sink that still runs": func(s *site) {
			table := s.newTable()
			stop := s.startSink(table, 0)
			s.startSinkIn("renamed", table, 0)
			s.want(1, `group "app" still has members`, "sink", "accept", "renamed", "orders", "app", "--yes")
			s.send("orders", "8")
			table.wantStored(1, 2, 4, 8)
			stop()
			s.send("orders", "16")
			s.obey("tenure sink accept renamed orders app")
			table.wantStored(1, 2, 4, 8, 16)
		},
		"former group whose coordinator is loading": func(s *site) {
			table := s.newTable()
			stop := s.startSink(table, 0)
			s.startSinkIn("renamed", table, 0)
			loading := s.fake.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DescribeGroups}, Group: "app", Err: kerr.CoordinatorLoadInProgress, Count: -1})
			s.want(1, `group "app" could not be checked`, "sink", "accept", "renamed", "orders", "app", "--yes")
			loading.Remove()
			stop()
			s.send("orders", "8")
			s.fake.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DescribeGroups}, Group: "app", Err: kerr.CoordinatorLoadInProgress, Count: 8})
			s.obey("tenure sink accept renamed orders app")
			table.wantStored(1, 2, 4, 8)
		},
		"mistakes change nothing": func(s *site) {
			table := s.withSecondPartition()
			s.startSinkIn("renamed", table, 0)()
			s.want(1, "unknown", "sink", "accept", "renamed", "orders", "--yes", "--timeout=5s")
			s.want(1, "unknown", "sink", "cancel", "renamed", "orders", "--yes", "--timeout=5s")
			s.startSinkIn("renamed", table, 0)
			s.want(1, `group "ap" has no position`, "sink", "accept", "renamed", "orders", "ap", "--yes")
			s.want(2, "FORMER_GROUP is empty", "sink", "accept", "renamed", "orders", "", "--yes")
			s.want(1, "cannot seek yet", "sink", "seek", "renamed", "orders/0", "--offset=3", "--yes")
			table.wantStored(1, 2, 4, 100)
			s.obey(s.commandAfter("renamed", renameAdvice))
			table.wantStored(1, 2, 4, 8, 100, 200)
		},
		"return to a former group": func(s *site) {
			table := s.withSecondPartition()
			s.copyOffsets("renamed", 3, 1)
			s.startSinkIn("renamed", table, 0)()
			s.send("orders", "16")
			s.copyOffsets("app", 4, 2)
			s.startSink(table, 0)
			s.wantNoCommand("app", "accepting offset 4 is exact")
			table.wantStored(1, 2, 4, 8, 100, 200)
			s.obey("tenure sink accept app orders")
			table.wantStored(1, 2, 4, 8, 16, 100, 200)
		},
		"rollback of two renames": func(s *site) {
			table := s.withSecondPartition()
			s.renameTo("renamed", table)
			s.send("orders", "16")
			s.renameTo("third", table)
			s.send("orders", "32")
			stop := s.startSink(table, 0)
			s.want(0, "accepting offset 5 is exact", "status", "sink", "app")
			table.wantStored(1, 2, 4, 8, 16, 100, 200)
			s.obey("tenure sink accept app orders")
			table.wantStored(1, 2, 4, 8, 16, 32, 100, 200)
			stop()
			s.startSink(table, 0)
			s.wantHealthy("--group=app")
		},
		"rollback beside the running successor": func(s *site) {
			table := s.withSecondPartition()
			s.renameTo("renamed", table)
			stop := s.startSinkIn("renamed", table, 0)
			s.startSink(table, 0)
			s.want(0, "accepting offset 4 is exact", "status", "sink", "app")
			s.want(1, `group "renamed" still has members`, "sink", "accept", "app", "orders", "--yes")
			s.send("orders", "16")
			table.wantStored(1, 2, 4, 8, 16, 100, 200)
			s.want(0, "accepting offset 5 is exact", "status", "sink", "app")
			s.want(0, "", "sink", "pause", "app", "orders") // The owner looks now, and could reuse that result for the decision.
			s.want(0, "", "sink", "resume", "app", "orders")
			s.send("orders", "32")
			table.awaitStored(1, 2, 4, 8, 16, 32, 100, 200)
			stop()
			s.send("orders", "64")
			s.want(0, "", "sink", "accept", "app", "orders", "--yes")
			table.wantStored(1, 2, 4, 8, 16, 32, 64, 100, 200)
		},
		"second attempt after a rollback": func(s *site) {
			table := s.withSecondPartition()
			s.renameTo("renamed", table)
			stop := s.startSink(table, 0)
			s.obey("tenure sink accept app orders")
			s.send("orders", "16")
			table.wantStored(1, 2, 4, 8, 16, 100, 200)
			stop()
			s.send("orders", "32")
			s.startSinkIn("renamed", table, 0)
			s.want(0, "accepting offset 5 is exact", "status", "sink", "renamed")
			s.obey("tenure sink accept renamed orders")
			table.wantStored(1, 2, 4, 8, 16, 32, 100, 200)
			s.wantHealthy("--group=renamed")
		},
		"rollback after the former group was retired": func(s *site) {
			table := s.withSecondPartition()
			s.renameTo("renamed", table)
			s.deleteGroup()
			s.must(s.admin.DeleteTopic(s.Context(), "app-claims"))
			s.startSink(table, 0)
			s.want(0, "accepting offset 4 is exact", "status", "sink", "app")
			table.wantStored(1, 2, 4, 8, 100, 200)
		},
		"restart behind a second sink": func(s *site) {
			table := s.withSecondPartition()
			s.copyOffsets("second", 3, 1)
			s.startSinkIn("second", table, 0)()
			s.deleteGroup()
			s.must(s.admin.DeleteTopic(s.Context(), "app-claims"))
			s.startSink(table, 0)
			table.wantStored(1, 2, 4, 8, 8, 100, 200, 200)
		},
		"reset that looks like a return": func(s *site) {
			table := s.withSecondPartition()
			s.copyOffsets("second", 3, 1)
			s.startSinkIn("second", table, 0)()
			s.copyOffsets("app", 4)
			s.startSink(table, 0)
			s.wantNoCommand("app", "seek to the stored offset 3")
			s.obey("tenure sink seek --offset 3 app orders/0")
			table.wantStored(1, 2, 4, 8, 8, 100, 200, 200)
		},
	})
}
