package main

import (
	"context"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
)

func TestPrintedCommandRepairsAStateExactly(t *testing.T) {
	testutil.SkipIfShort(t)
	// The successor's records leave the state as it is. It crashes before any of its statuses has arrived.
	silentSuccessor := func(settings ...setting) func(*site) {
		return func(s *site) {
			s.startAdder("app").stop()
			s.send("orders", "0")
			s.losesStatuses.Store(true)
			s.startAdder("app", settings...).crash()
			s.losesStatuses.Store(false)
			s.deleteGroup()
			s.startAdder("app")
			s.obey(s.blocked("app", "its state belongs to offset 3"))
			s.wantOutput("app", "1 3 7 7")
		}
	}
	onEachSite(t, map[string]func(*site){
		"successor without a status":        silentSuccessor(),
		"successor without state or status": silentSuccessor(stateIn("")),
		"deleted group": func(s *site) {
			s.startAdder("app").stop()
			s.deleteGroup()
			s.send("orders", "8")
			s.startAdder("app").stop()
			s.startAdder("app").crash()
			s.startAdder("app")
			s.obey(s.blocked("app", "its state belongs to offset 3"))
			s.wantOutput("app", "1 3 7 15")
		},
		"reset to the end": func(s *site) {
			s.startAdder("app").stop()
			s.send("orders", "8")
			s.setOffset("orders", 4, "")
			s.startAdder("app")
			s.obey(s.blocked("app", "was reset to 4"))
			s.wantOutput("app", "1 3 7 15")
		},
		"join": func(s *site) {
			s.send("refunds", "-2")
			s.startAdder("app", withRefunds).stop()
			s.deleteGroup()
			s.send("refunds", "-1")
			s.startAdder("app", withRefunds)
			s.obey(s.blocked("app", "its state belongs to offset 3"))
			s.wantOutput("app", "1 3 7 5 4")
		},
		"second topic of a join": func(s *site) {
			s.send("refunds", "-2")
			s.startAdder("app", withRefunds).stop()
			s.send("refunds", "-1")
			s.setOffset("refunds", 0, "")
			s.startAdder("app", withRefunds)
			s.obey(s.blocked("app", "its state belongs to offset 1"))
			s.wantOutput("app", "1 3 7 5 4")
		},
		"empty state": func(s *site) {
			s.send("orders", "-7")
			s.startAdder("app").stop()
			s.deleteGroup()
			s.send("orders", "8")
			s.startAdder("app")
			s.obey(s.blocked("app", "its state belongs to offset 4"))
			s.wantOutput("app", "1 3 7 0 8")
		},
		"offset that is right again": func(s *site) {
			s.startAdder("app").stop()
			s.send("orders", "8")
			s.setOffset("orders", 3, "")
			s.startAdder("app")
			s.wantOutput("app", "1 3 7 15")
		},
	})
}

func TestPrintedSettingRepairsAWorkerExactly(t *testing.T) {
	testutil.SkipIfShort(t)
	// mistake blocks with a wrong setting, and continues without it.
	mistake := func(wrong setting, advice string) func(*site) {
		return func(s *site) {
			s.startAdder("app").stop()
			s.send("orders", "8")
			a := s.startAdder("app", wrong)
			if before, _, found := strings.Cut(s.log.String(), advice); !found || printedCommand.MatchString(before) {
				s.Fatalf("the first remedy must be %q:\n%s", advice, s.log)
			}
			s.wantOutput("app", "1 3 7")
			a.stop()
			s.startAdder("app")
			s.wantOutput("app", "1 3 7 15")
		}
	}
	sharedChangelog := func(last, totals string) func(*site) {
		return func(s *site) {
			s.send("orders", last)
			first := s.startAdder("app")
			second := s.startAdder("other", stateIn("app-state"))
			s.wantNoCommand("other", "if this is another service, give it its own StateTopic")
			first.stop()
			second.stop()
			s.send("orders", "8")
			for _, group := range []string{"app", "other"} {
				s.startAdder(group)
				s.wantOutput(group, totals)
			}
		}
	}
	onEachSite(t, map[string]func(*site){
		"misspelt changelog": mistake(stateIn("ap-state"), `set StateTopic back to "app-state"`),
		"low limit":          mistake(func(c *kafka.WorkerConfig) { c.MaxStateBytes = 50 }, "raise the limit"),
		"concurrent keys":    mistake(func(c *kafka.WorkerConfig) { c.Concurrency = 2 }, "set Concurrency to 1"),
		"replaced input":     mistake(func(c *kafka.WorkerConfig) { c.Topics = []string{"refunds"} }, "if you changed Group, Topics or StateTopic, set it back"),
		"output to the changelog": mistake(func(c *kafka.WorkerConfig) {
			c.Handle = func(context.Context, *kgo.Record) ([]*kgo.Record, error) {
				return []*kgo.Record{{Topic: "app-state"}}, nil
			}
		}, "change the state with State.Put"),
		"renamed group": func(s *site) {
			mistake(func(c *kafka.WorkerConfig) { c.Config = s.group("ap") }, "set Group back")(s)
		},
		"copied group": func(s *site) {
			mistake(stateIn("other-state"), "if this service has the Group of another, give it its own")(s)
			s.startAdder("other")
			s.wantOutput("other", "1 3 7 15")
		},
		"shared changelog":       sharedChangelog("", "1 3 7 15"),
		"empty shared changelog": sharedChangelog("-7", "1 3 7 0 8"),
		"empty misspelt changelog": func(s *site) {
			s.send("orders", "-7")
			s.startAdder("app").stop()
			s.send("orders", "8")
			a := s.startAdder("app", stateIn("ap-state"))
			s.wantNoCommand("app", "set StateTopic back")
			a.stop()
			s.startAdder("app")
			s.wantOutput("app", "1 3 7 0 8")
		},
		"deleted changelog": func(s *site) {
			s.startAdder("app").stop()
			backup := s.read("app-state")
			s.must(s.admin.DeleteTopic(s.Context(), "app-state"))
			s.send("orders", "8")
			s.startAdder("app")
			s.wantNoCommand("app", "copy the records back")
			s.connect()
			testutil.Must(s.T, s.client.ProduceSync(s.Context(), backup...).FirstErr())
			s.wantOutput("app", "1 3 7 15")
		},
	})
}

func TestStateWithoutAnExactRemedyHasNoCommand(t *testing.T) {
	testutil.SkipIfShort(t)
	onEachSite(t, map[string]func(*site){
		"crash": func(s *site) {
			s.startAdder("app").stop()
			s.send("orders", "8 -8")
			s.startAdder("app").crash()
			s.deleteGroup()
			s.startAdder("app")
			s.wantNoCommand("app", "repeats any later output")
		},
		"changed changelog": func(s *site) {
			s.startAdder("app").stop()
			s.deleteGroup()
			testutil.Must(s.T, s.client.ProduceSync(s.Context(), &kgo.Record{Topic: "app-state", Key: []byte("total"), Value: []byte("9")}).FirstErr())
			s.startAdder("app")
			s.wantNoCommand("app", "can apply records twice")
		},
		"expired records": func(s *site) {
			s.startAdder("app").stop()
			s.deleteGroup()
			s.send("orders", "8")
			s.expire(4)
			s.startAdder("app")
			s.wantNoCommand("app", "the log no longer has that offset")
		},
		"release without state": func(s *site) {
			s.startAdder("app").stop()
			s.send("orders", "8")
			s.startAdder("app", stateIn("")).stop()
			s.startAdder("app")
			s.wantNoCommand("app", "offset 3 and a seek there keeps it exact, but repeats any later output")
			s.obey("tenure sink seek --offset 3 app orders/0")
			s.wantOutput("app", "1 3 7 8 15")
		},
		"recreated input": func(s *site) {
			s.startAdder("app")
			s.recreateInput()
			s.send("orders", "8")
			s.wantNoCommand("app", "was recreated")
			s.obey("tenure sink accept app orders")
			s.wantOutput("app", "1 3 7 15")
		},
		"added partitions": func(s *site) {
			s.startAdder("app").stop()
			s.must(s.admin.UpdatePartitions(s.Context(), 2, "orders", "app-state"))
			s.startAdder("app")
			s.wantNoCommand("app", "loses the state of the keys that have moved")
		},
	})
}

func TestWorkerNamesAMove(t *testing.T) {
	testutil.SkipIfShort(t)
	join := func(translates bool, advice string) func(*site) {
		return func(s *site) {
			s.send("refunds", "-2")
			s.startAdder("app", withRefunds).stop()
			s.send("orders", "8")
			west := s.mirror("orders", "refunds", "app-state")
			if translates {
				s.translate(west, "orders", 1)
				s.translate(west, "refunds", 0)
			}
			west.startAdder("app", withRefunds).stop()
			west.startAdder("app", withRefunds)
			west.wantNoCommand("app", "has moved from another cluster")
			west.wantNoCommand("app", advice)
			west.obey("tenure sink seek --offset 3 app orders/0")
			west.wantOutput("app", "")
			west.wantNoCommand("app", "choose the offset of refunds/0")
			west.obey("tenure sink seek --end app refunds")
			west.wantOutput("app", "13")
		}
	}
	onEachSite(t, map[string]func(*site){
		"translated offsets": join(true, "translated offset is 1"),
		"no offsets":         join(false, "accepting offset 0 repeats"),
		"the way back": func(s *site) {
			s.startAdder("app").stop()
			west := s.mirror("orders", "app-state")
			a := west.startAdder("app")
			west.obey("tenure sink seek --end app orders")
			west.send("orders", "8")
			west.wantOutput("app", "15")
			a.stop()
			s.must(s.admin.DeleteTopic(s.Context(), "app-state"))
			s.deleteGroup()
			s.recreateInput()
			west.copyTo(s, "orders", "app-state")
			s.startAdder("app")
			s.wantNoCommand("app", "has moved from another cluster")
			s.obey("tenure sink seek --end app orders")
			s.send("orders", "16")
			s.wantOutput("app", "1 3 7 31")
		},
		"no changelog": func(s *site) {
			s.startAdder("app").stop()
			west := s.mirror("orders")
			s.translate(west, "orders", 3)
			west.startAdder("app")
			west.wantNoCommand("app", "the copy is incomplete")
		},
		"without state": func(s *site) {
			s.startAdder("app", stateIn("")).stop()
			west := s.mirror("orders")
			s.translate(west, "orders", 2)
			west.startAdder("app", stateIn("")).stop()
			west.startAdder("app", stateIn(""))
			west.wantOutput("app", "4")
			if strings.Count(west.log.String(), "may repeat output") != 1 {
				s.Errorf("want one warning:\n%s", west.log)
			}
		},
	})
}
