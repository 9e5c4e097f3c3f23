//go:build linux

package kafka_test

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// One of three Workers closes. In the rebalance that follows, a request of another never arrives, and its connection stays
// silent. The whole group waits for that request.
func TestLostJoinEndsNoOtherMembersTenures(t *testing.T) {
	t.Parallel()
	for name, rule := range map[string]faultproxy.Rule{
		"JoinGroup":        {Ops: "JoinGroup", Fate: faultproxy.Withhold},
		"leader SyncGroup": {Ops: "SyncGroup", If: carriesAssignments, Fate: faultproxy.Withhold},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const partitions, share = 6, 2
			b, j := newBed(t, partitions), newJudge(t)
			network := b.proxies(t)
			start := func(owner string, opts ...kgo.Opt) *kafka.Worker {
				b.cfg.Owner, b.cfg.Hooks = owner, ownership.Hooks{j}
				w, _ := b.startForwarder(t, func(context.Context) {}, opts...)
				return w
			}
			start("first", kgo.Dialer(network.DialContext))
			start("second", kgo.Dialer(network.DialContext))
			leaving := start("leaving")
			j.shared(t, partitions, 3)
			tokens, losses := j.tokens(), j.losses()

			fault := network.Add(rule)
			testutil.Must(t, leaving.Close(minute(t)))
			lost, err := fault.Next(minute(t))
			if err != nil {
				t.Fatalf("no request was withheld: %v", err)
			}
			j.shared(t, partitions, 2)
			testutil.Figure(t, "all partitions have owners %.1f s after the lost request", time.Since(lost.At).Seconds())

			if seen := lost.Seen(); seen.Sent || seen.Delivered {
				t.Errorf("the request was not lost: %+v", seen)
			}
			if n := j.losses() - losses; n > 0 {
				t.Errorf("%d tenures were lost", n)
			}
			claimed := 0
			for slot, token := range j.tokens() {
				if token != tokens[slot] {
					claimed++
				}
			}
			if claimed != share {
				t.Errorf("%d partitions have a new tenure, want only the %d of the closed member", claimed, share)
			}
		})
	}
}

// carriesAssignments reports whether a request is the SyncGroup of a group's leader.
func carriesAssignments(r faultproxy.Request) bool {
	request, ok := r.Kafka().(*kmsg.SyncGroupRequest)
	return ok && len(request.GroupAssignment) > 0
}
