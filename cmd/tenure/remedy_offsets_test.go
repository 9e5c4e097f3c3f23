package main

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
)

var stateless = stateIn("")

// withCommitWith replaces Handle by a Work that copies its input.
func withCommitWith(c *kafka.WorkerConfig) {
	c.Handle = nil
	c.Transactions = &kafka.FenceConfig{}
	c.Work = func(ctx context.Context, p *kafka.Partition) error {
		for {
			records, err := p.Next(ctx)
			if err != nil {
				return err
			}
			for _, r := range records {
				if _, err := p.CommitWith(ctx, r, &kgo.Record{Topic: "app-out", Value: r.Value}); err != nil {
					return err
				}
			}
		}
	}
}

func (s *site) wantQuietLog() {
	s.Helper()
	if log := s.log.String(); log != "" {
		s.Errorf("a healthy service has logged:\n%s", log)
	}
}

func TestWorkerContinuesAfterItsOffsetsHaveExpired(t *testing.T) {
	testutil.SkipIfShort(t)
	continues := func(settings ...setting) func(*site) {
		return func(s *site) {
			s.startAdder("app", settings...).stop()
			s.wantQuietLog()
			s.deleteGroup()
			s.send("orders", "8")
			s.want(0, `"offset":3,"end":4,"lag":1`, "status", "sink", "app", "--json")
			s.startAdder("app", settings...)
			s.wantOutput("app", "1 2 4 8")
			s.wantHealthy()
			s.obey(printedCommand.FindString(s.log.String()))
			s.wantOutput("app", "1 2 4 8 1 2 4 8")
		}
	}
	onEachSite(t, map[string]func(*site){
		"Handle":     continues(stateless),
		"CommitWith": continues(stateless, withCommitWith),
		"after a year": func(s *site) {
			s.startAdder("app", stateless).stop()
			unlimited := []kadm.AlterConfig{{Name: "retention.ms", Value: new("-1")}} // kfake applies it to compacted topics too.
			s.must(s.admin.AlterTopicConfigs(s.Context(), unlimited, "orders", "app-out", "app-claims"))
			s.deleteGroup()
			s.sleepWithoutClient(365 * 24 * time.Hour)
			s.startAdder("app", stateless)
			s.wantOutput("app", "1 2 4")
		},
		"twice": func(s *site) {
			for _, value := range []string{"8", "16"} {
				s.startAdder("app", stateless).stop()
				s.deleteGroup()
				s.send("orders", value)
			}
			s.startAdder("app", stateless)
			s.wantOutput("app", "1 2 4 8 16")
		},
		"join": func(s *site) {
			s.send("refunds", "-2")
			s.startAdder("app", stateless, withRefunds).stop()
			s.deleteGroup()
			s.send("refunds", "-1")
			s.startAdder("app", stateless, withRefunds)
			s.wantOutput("app", "1 2 4 -2 -1")
		},
		"state added meanwhile": func(s *site) {
			s.startAdder("app", stateless).stop()
			s.deleteGroup()
			s.send("orders", "8 16")
			s.startAdder("app")
			s.wantOutput("app", "1 2 4 8 24")
		},
		"records expired too": func(s *site) {
			s.startAdder("app", stateless).stop()
			s.deleteGroup()
			s.send("orders", "8 16")
			s.expire(4)
			s.startAdder("app", stateless)
			s.wantOutput("app", "1 2 4 16")
			if !strings.Contains(s.log.String(), kafka.ErrRecordsLost.Error()) {
				s.Errorf("the lost record is not reported:\n%s", s.log)
			}
		},
		"seek before the start": func(s *site) {
			s.startAdder("app", stateless).stop()
			s.deleteGroup()
			s.want(1, "unknown", "sink", "seek", "app", "orders", "--start", "--yes", "--timeout=5s")
			s.startAdder("app", stateless)
			s.wantOutput("app", "1 2 4 1 2 4")
		},
	})
}

func TestWorkerBlocksWithoutOffsetsOrAnOrderlyStop(t *testing.T) {
	testutil.SkipIfShort(t)
	// crashed leaves the output 1 2 4 8, and a status with offset 3.
	crashed := func(s *site, settings ...setting) {
		s.startAdder("app", settings...).stop()
		a := s.startAdder("app", settings...)
		s.send("orders", "8")
		settle()
		a.crash()
		s.deleteGroup()
		s.send("orders", "16")
	}
	const advice = "the offset of orders/0 was at least 3"
	onEachSite(t, map[string]func(*site){
		"seek": func(s *site) {
			crashed(s, stateless)
			s.wantNoCommandInStatus(advice)
			s.startAdder("app", stateless).stop()
			s.startAdder("app", stateless).stop()
			s.deleteGroup()
			s.startAdder("app", stateless)
			s.wantNoCommand("app", advice)
			s.overview(1, "BLOCKED partition orders/0")
			s.want(1, "is not blocked by a record", "sink", "skip", "app", "orders/0", "--yes")
			s.wantOutput("app", "1 2 4 8")
			s.obey("tenure sink seek --offset 4 app orders/0")
			s.wantOutput("app", "1 2 4 8 16")
			s.wantHealthy()
		},
		"accept": func(s *site) {
			crashed(s, stateless)
			s.startAdder("app", stateless)
			s.obey("tenure sink accept app orders")
			s.wantOutput("app", "1 2 4 8 8 16")
		},
		"reset": func(s *site) {
			crashed(s, stateless)
			s.startAdder("app", stateless).stop()
			s.setOffset("orders", 4, "")
			s.startAdder("app", stateless)
			s.wantOutput("app", "1 2 4 8 16")
		},
		"cancelled request": func(s *site) {
			crashed(s, stateless)
			s.want(1, "unknown", "sink", "accept", "app", "orders", "--yes", "--timeout=5s")
			s.want(1, "unknown", "sink", "cancel", "app", "orders", "--yes", "--timeout=5s")
			s.startAdder("app", stateless)
			s.wantNoCommand("app", advice)
			s.wantOutput("app", "1 2 4 8")
		},
		"join": func(s *site) {
			crashed(s, stateless, withRefunds)
			s.startAdder("app", stateless, withRefunds)
			s.obey("tenure sink seek --offset 4 app orders/0")
			s.wantNoCommand("app", "the offset of refunds/0 was at least 0")
			s.obey("tenure sink accept app refunds")
			s.wantOutput("app", "1 2 4 8 16")
		},
		"crash right after the first commit": func(s *site) {
			s.startAdder("app", stateless, s.losingStatusesAfter(100*time.Millisecond)).crash()
			s.losesStatuses.Store(false)
			s.deleteGroup()
			s.startAdder("app", stateless)
			s.wantNoCommand("app", advice)
			s.wantOutput("app", "1 2 4")
		},
		"empty state": func(s *site) {
			s.send("orders", "-7")
			s.startAdder("app").crash()
			s.deleteGroup()
			s.startAdder("app")
			s.wantNoCommand("app", "repeats any later output")
			s.wantOutput("app", "1 3 7 0")
		},
	})
}

// An owner whose status does not arrive must write nothing, or the earlier status would make its successor repeat that output.
func TestWorkerWritesNoOutputBeforeItsStatus(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := newSite(t, "east")
		s.send("orders", "1 2 4")
		s.startAdder("app", stateless).stop()
		s.send("orders", "8")
		s.losesStatuses.Store(true)
		s.startAdder("app", stateless).crash()
		s.losesStatuses.Store(false)
		s.deleteGroup()
		s.startAdder("app", stateless)
		s.wantOutput("app", "1 2 4 8")
	})
}

func TestWorkerWithNoLostOffsetStartsAsBefore(t *testing.T) {
	onEachSite(t, map[string]func(*site){
		"reset on purpose": func(s *site) {
			s.startAdder("app", stateless).stop()
			s.setOffset("orders", 0, "")
			s.startAdder("app", stateless)
			s.wantOutput("app", "1 2 4 1 2 4")
			s.wantQuietLog()
		},
		"crash before the first record": func(s *site) {
			onRefunds := func(c *kafka.WorkerConfig) { c.Topics = []string{"refunds"} }
			s.startAdder("app", stateless, onRefunds).crash()
			s.send("refunds", "-1")
			s.startAdder("app", stateless, onRefunds)
			s.wantOutput("app", "-1")
		},
		"topic and partition added after a crash": func(s *site) {
			s.startAdder("app", stateless).crash()
			s.must(s.admin.UpdatePartitions(s.Context(), 2, "orders"))
			s.send("refunds", "-1")
			s.startAdder("app", stateless, func(c *kafka.WorkerConfig) { c.Topics = []string{"orders", "refunds"} })
			s.wantOutput("app", "1 2 4 -1")
			s.wantHealthy()
		},
		"topic recreated after a crash": func(s *site) {
			s.startAdder("app", stateless).crash()
			s.deleteGroup()
			s.recreateInput()
			s.send("orders", "8")
			s.startAdder("app", stateless)
			s.wantOutput("app", "1 2 4 8")
		},
	})
}

// losingStatusesAfter counts from the first record.
func (s *site) losingStatusesAfter(d time.Duration) setting {
	return func(c *kafka.WorkerConfig) {
		handle := c.Handle
		c.Handle = func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
			time.AfterFunc(d, func() { s.losesStatuses.Store(true) })
			return handle(ctx, r)
		}
	}
}

func (s *site) wantNoCommandInStatus(advice string) {
	s.Helper()
	if out := s.want(0, advice, "status", "sink", "app"); printedCommand.MatchString(out) {
		s.Errorf("no command is exact:\n%s", out)
	}
}

// sleepWithoutClient lets much virtual time pass cheaply.
func (s *site) sleepWithoutClient(d time.Duration) {
	s.client.Close()
	time.Sleep(d)
	s.connect()
	testutil.Must(s.T, s.client.Ping(s.Context()))
}
