package kafka

import (
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/ownership"
)

// convert imitates a converted group, which kfake lacks: assignments lose their mark, and ConsumerGroupDescribe
// replaces DescribeGroups. It shows the given members and a KIP-848 consumer. After convertBack, assignments stay
// unmarked, as under a leader that does not use Tenure.
func (w *world) convert(members ...string) (convertBack func()) {
	var classic atomic.Bool
	w.Cluster.Control(func(req kmsg.Request) (kmsg.Response, error, bool) {
		w.Cluster.KeepControl()
		switch resp := req.ResponseKind().(type) {
		case *kmsg.SyncGroupResponse:
			plan := req.(*kmsg.SyncGroupRequest).GroupAssignment
			for i := range plan {
				var assignment kmsg.ConsumerMemberAssignment
				_ = assignment.ReadFrom(plan[i].MemberAssignment)
				assignment.UserData = nil
				plan[i].MemberAssignment = assignment.AppendTo(nil)
			}
		case *kmsg.DescribeGroupsResponse:
			resp.Groups = []kmsg.DescribeGroupsResponseGroup{{Group: "g", ErrorCode: kerr.GroupIDNotFound.Code}}
			return resp, nil, !classic.Load()
		case *kmsg.ConsumerGroupDescribeResponse:
			list := []kmsg.ConsumerGroupDescribeResponseGroupMember{{MemberID: "stranger", MemberType: 1}}
			for _, id := range members {
				list = append(list, kmsg.ConsumerGroupDescribeResponseGroupMember{MemberID: id})
			}
			resp.Groups = []kmsg.ConsumerGroupDescribeResponseGroup{{Group: "g", State: "Stable", Members: list}}
			return resp, nil, true
		}
		return nil, nil, false
	})
	return func() { classic.Store(true) }
}

func TestMarkedAssignmentNeedsNoVerification(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.Cluster.ControlKey(int16(kmsg.DescribeGroups), func(kmsg.Request) (kmsg.Response, error, bool) {
			w.Cluster.KeepControl()
			return nil, errors.New("the connection is closed"), true
		})
		w.start("a").acquire("work/0")
	})
}

func TestConvertedGroupGivesNoNewSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 2)
		a := w.start("a")
		w.Until("a has joined", a.proven)
		convertBack := w.convert(access.Of(a).MemberID())
		b := w.start("b")
		time.Sleep(time.Minute)
		if len(a.assignedSlots()) != 1 || len(b.assignedSlots()) != 0 {
			t.Fatalf("a has %v and b has %v, want one slot and none", a.assignedSlots(), b.assignedSlots())
		}
		kept := a.acquire(a.assignedSlots()[0])
		if n := b.Heard(`member "stranger"`); n < 3 || n > 4 {
			t.Errorf("%d reports in four TTLs", n)
		}
		if _, err := b.TryAcquire(w.Ctx(), "work/0"); !errors.Is(err, ErrNotAssigned) || !errors.Is(err, ErrGroupConverted) {
			t.Errorf("TryAcquire: %v", err)
		}
		if held := collect(t, w.observe().List(w.Ctx(), "")); len(held) != 1 || held[0].Token != kept.Token() {
			t.Errorf("the observer lists %v", held)
		}
		r, err := Inspect(w.Ctx(), w.cfg, w.Opts(w.Dial)...)
		if err != nil || len(r.Findings) != 1 || !errors.Is(r.Findings[0], ErrGroupConverted) || !strings.Contains(r.String(), "stranger") {
			t.Errorf("Inspect: %v, %v", r, err)
		}
		convertBack()
		w.Until("b has a slot", func() bool { return len(b.assignedSlots()) == 1 })
		if _, err := b.TryAcquire(w.Ctx(), kept.Resource()); errors.Is(err, ErrGroupConverted) || kept.Ensure(0) != nil {
			t.Errorf("TryAcquire: %v; the kept tenure: %v", err, kept.Ensure(0))
		}
	})
}

func TestCrashInConvertedGroupIsShown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		a := w.start("a")
		a.acquire("work/0")
		b := w.start("b")
		time.Sleep(time.Minute)
		a.Link.Cut()
		w.convert(access.Of(b).MemberID())
		w.Until("the slot is shown as vacant", func() bool {
			h, err := b.Holder(w.Ctx(), "work/0")
			return err == nil && h.Vacant()
		})
	})
}

func TestSessionThatMayHaveExpiredDuringAJoin(t *testing.T) {
	for _, converted := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 1)
			w.cfg.Timing.Grace = time.Minute
			a := w.start("a")
			tenure := a.acquire("work/0")
			convertBack := w.convert(access.Of(a).MemberID())
			if !converted {
				convertBack()
			}
			joins := w.NewGate(nil, kmsg.JoinGroup)
			joins.Close()
			a.probe().Client().ForceRebalance()
			w.Until("the JoinGroup is sent", func() bool { return joins.Waiting() > 0 })
			a.clock.Suspend(a.timing.TTL)
			time.Sleep(2 * a.timing.RenewEvery)
			if tenure.State() != ownership.Suspect {
				t.Errorf("the tenure is %s before the assignment", tenure.State())
			}
			var next kmsg.ConsumerMemberMetadata
			_ = next.ReadFrom(a.probe().Balancer().JoinGroupMetadata(nil, nil, 7))
			if next.Generation != 0 {
				t.Errorf("another JoinGroup would list the slot under generation %d", next.Generation)
			}
			joins.Open()
			time.Sleep(2 * a.timing.RenewEvery)
			if tenure.State() != ownership.Lost || converted != (len(a.assignedSlots()) == 0) {
				t.Errorf("converted: %v; the tenure is %s, and the slots are %v", converted, tenure.State(), a.assignedSlots())
			}
			if !converted && !strings.Contains(tenure.Err().Error(), "raise Config.RebalanceTimeout") {
				t.Errorf("the cause names no remedy: %v", tenure.Err())
			}
		})
	}
}

// Under another client's leader, a slot that is revoked after a missed generation may have its next owner already.
func TestRevokedSlotCannotCommitAfterAMissedGeneration(t *testing.T) {
	for _, c := range []struct{ missed, marked, canCommit bool }{
		{missed: true, marked: false, canCommit: false},
		{missed: true, marked: true, canCommit: true},
		{missed: false, marked: false, canCommit: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 2)
			a := w.start("a")
			tenures := []*ownership.Tenure{a.acquire("work/0"), a.acquire("work/1")}
			if !c.marked {
				w.convert()()
			}
			member := access.Of(a).MemberID()
			joins := w.NewGate(func(r kmsg.Request) bool { return r.(*kmsg.JoinGroupRequest).MemberID == member }, kmsg.JoinGroup)
			joins.Close()
			w.start("b")
			w.Until("a rejoins", func() bool { return joins.Waiting() > 0 })
			if c.missed {
				a.probe().MissGeneration()
			}
			joins.Open()
			isRevoked := func(tenure *ownership.Tenure) bool { return tenure.State() != ownership.Held }
			w.Until("a slot is revoked", func() bool { return slices.ContainsFunc(tenures, isRevoked) })
			i := slices.IndexFunc(tenures, isRevoked)
			if err := tenures[i].CanCommit(); (err == nil) != c.canCommit || isRevoked(tenures[1-i]) {
				t.Errorf("%+v: the revoked tenure can commit: %v; the other is %v", c, err, tenures[1-i].State())
			}
		})
	}
}
