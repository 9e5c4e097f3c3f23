package main

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
)

// withBadTimer gives the key of the adder's records a timer that fails.
func withBadTimer(c *kafka.WorkerConfig) {
	add := c.Handle
	c.Handle = func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
		if r.Offset == 2 {
			kafka.StateOf(ctx).SetTimer(r.Key, r.Timestamp.Add(time.Second))
		}
		return add(ctx, r)
	}
	c.OnTimer = func(context.Context, *kgo.Record) ([]*kgo.Record, error) { return nil, kafka.ErrBadRecord }
}

func TestOperatorDropsTimersAndNoRecord(t *testing.T) {
	testutil.SkipIfShort(t)
	onEachSite(t, map[string]func(*site){
		"skip": func(s *site) {
			s.startAdder("app", withBadTimer)
			s.send("orders", "8")
			s.wantOutput("app", "1 3 7")
			command := printedCommand.FindString(s.log.String())
			s.want(0, command, "status", "sink", "app")
			s.want(1, "has named no record", "sink", "skip", "app", "orders/0", "3", "--yes")
			s.obey(command)
			s.wantOutput("app", "1 3 7 15")
			s.want(1, "no longer exists", append(strings.Fields(command)[1:], "--yes")...)
		},
		"accept": func(s *site) {
			s.startAdder("app", withBadTimer).stop()
			s.log = new(transcript)
			s.send("orders", "8")
			s.startAdder("app")
			s.wantNoCommand("app", "removes them, so they never fire")
			s.obey("tenure sink accept app orders")
			s.wantOutput("app", "1 3 7 15")
		},
	})
}

func TestSkipExplainsWhySeveralBatchesHideTheRecord(t *testing.T) {
	onEachSite(t, map[string]func(*site){"Work": func(s *site) {
		s.startAdder("app", func(c *kafka.WorkerConfig) {
			c.Handle = nil
			c.MaxBatch = 1
			c.Work = func(ctx context.Context, p *kafka.Partition) error {
				_, first := p.Next(ctx)
				_, second := p.Next(ctx)
				return cmp.Or(first, second, errors.New("invalid row"))
			}
		})
		s.want(1, "Work must commit each batch", "sink", "skip", "app", "orders/0", "--yes")
	}})
}

func TestStatusNamesTimersThatOldRecordsDelay(t *testing.T) {
	onEachSite(t, map[string]func(*site){"trickle": func(s *site) {
		s.startAdder("app", func(c *kafka.WorkerConfig) {
			c.Handle = func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
				kafka.StateOf(ctx).SetTimer(r.Key, r.Timestamp.Add(time.Minute))
				return nil, nil
			}
			c.OnTimer = func(context.Context, *kgo.Record) ([]*kgo.Record, error) { return nil, nil }
		})
		for range 4 {
			s.must(s.client.ProduceSync(s.Context(), &kgo.Record{Topic: "orders", Timestamp: time.Now().Add(-time.Hour)}).First())
			settle()
		}
		s.want(1, "records with old timestamps", "status")
		settle()
		s.want(0, "No problems found", "status")
	}})
}

func TestStatusLeadsToTheSkipOfMissedPeriods(t *testing.T) {
	onEachSite(t, map[string]func(*site){"year": func(s *site) {
		s.startAdder("app", func(c *kafka.WorkerConfig) {
			add := c.Handle
			c.Handle = func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
				if r.Offset == 2 {
					kafka.StateOf(ctx).SetTimer(r.Key, r.Timestamp.AddDate(-1, 0, 0))
				}
				return add(ctx, r)
			}
			c.OnTimer = func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
				time.Sleep(200 * time.Millisecond)
				kafka.StateOf(ctx).SetTimer(r.Key, r.Timestamp.Add(time.Minute))
				return nil, nil
			}
		})
		s.send("orders", "8")
		settle()
		out := s.overview(1, "LATE partition orders/0 of group app.*each missed period")
		s.wantOutput("app", "1 3 7")
		s.follow(out, "continue at the present with")
		s.wantOutput("app", "1 3 7 15")
		s.wantHealthy()
	}})
}

func TestStatusBlamesNoACLForAnUnavailableLeader(t *testing.T) {
	onEachSite(t, map[string]func(*site){"input": func(s *site) {
		s.startAdder("app")
		s.fake.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.ListOffsets}, Topic: "orders", Err: kerr.LeaderNotAvailable, Count: -1})
		s.want(1, "reading the offsets of topic orders", "status", "sink", "app")
	}})
}

func TestStatusNamesAnInputWithoutALeader(t *testing.T) {
	onEachSite(t, map[string]func(*site){"input": func(s *site) {
		s.startAdder("app")
		s.fake.hideLeader(s.T, s.client, "orders")
		s.want(1, "orders/0 has no leader", "status", "sink", "app")
	}})
}
