package main

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/adapter/failingleader"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/testing/outage"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

// lead starts a process whose leader calls a dependency.
func (c lockCLI) lead(owner string, kind outage.Kind, isDown func() bool) {
	own := c.hold(owner)
	ended := make(chan error)
	c.Cleanup(func() { <-ended })
	go func() {
		ended <- ownership.Run(c.Context(), own, "leader", func(ctx context.Context, _ *ownership.Tenure) error {
			if err := kind.Call(ctx, isDown); err != nil {
				return err
			}
			<-ctx.Done()
			return nil
		})
	}()
}

func TestStatusShowsALeaderThatAlwaysFails(t *testing.T) {
	testutil.SkipIfShort(t)
	inModes(t, []int{0, 2}, func(c lockCLI) {
		var repaired atomic.Bool
		isDown := func() bool { return !repaired.Load() }
		c.lead("web-1", outage.TimedOut, isDown)
		c.lead("web-2", outage.TimedOut, isDown)
		time.Sleep(time.Minute)
		for range 6 { // The report outlasts each handover.
			c.overview(1, `FAILING leader leader.* on web-[12]\n +its work had no success for 30s.*\n +next: tenure.* holder leader\n`)
			time.Sleep(17 * time.Second)
		}
		c.overview(1, `"kind":"leader","name":"leader".*"health":"problem","state":"failing","owner":"web-[12]#`, "--json")
		repaired.Store(true)
		time.Sleep(failingleader.TTL + 15*time.Second)
		c.overview(0, `\nleader +web-[12] `)
	})
}

func TestUnreadableReportsOfLeadersAreUnknown(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c, fake, db := locksOnCassandra(t)
		c.hold("web-1", "leader")
		c.wantHealthy()

		fake.Inject(cqlfake.Fault{Table: cqlname.HintTable, Times: -1, Err: &cqlfake.Error{Code: cqlfake.CodeUnauthorized, Message: "no SELECT"}})
		c.overview(3, `\nleader +web-1 .*UNKNOWN table tenure_hints\n.*failing leaders.*no SELECT`)
		fake.Heal()
		fake.Inject(cqlfake.Fault{Table: cqlname.HintTable, Times: -1, Answer: cqlfake.Unavailable})
		c.overview(3, `UNKNOWN table tenure_hints`)
		fake.Heal()

		testutil.Must(t, db.Query("DROP TABLE app.tenure_hints").Exec())
		c.follow(c.overview(3, `UNKNOWN table tenure_hints\n.*the table is missing`), "create it with")
		c.wantHealthy()
	})
}

// A request that fails must never leave the status healthy while a leader fails.
func TestNoFailedKafkaRequestHidesAFailingLeader(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, key := range []kmsg.Key{kmsg.Metadata, kmsg.ListOffsets, kmsg.Fetch, kmsg.FindCoordinator, kmsg.ListGroups, kmsg.DescribeGroups, kmsg.OffsetFetch} {
		t.Run(key.Name(), inBubble(func(t *testing.T) {
			base, fake := onVirtualKafka(t)
			locksOnKafka(base, fake, "other", 0).hold("web-2", "healthy")
			c := locksOnKafka(base, fake, "app", 0)
			c.lead("web-1", outage.TimedOut, func() bool { return true })
			time.Sleep(time.Minute)
			fake.ControlKey(key.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
				fake.KeepControl()
				return nil, errors.New("close the connection"), true
			})
			var out transcript
			if status := c.execute(t.Context(), []string{"status"}, nil, &out, &out); status != 1 && status != 3 {
				t.Errorf("the exit status is %d:\n%s", status, &out)
			}
		}))
	}
}
