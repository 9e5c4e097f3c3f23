//go:build linux

package kafka_test

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// The claims log loses its tail to an unclean election, with the claims of everything
// that is held: all of it is over, and tokens go on above those that were lost.
func TestLostTail(t *testing.T) {
	cluster.FullOnly(t)
	const slots = 4
	b := newBed(t, slots)
	b.cluster.StartedOnly(t, "kills servers")
	b.cfg.Group, b.cfg.Replicas, b.cfg.AllowSingleReplica = unique("tail"), 2, true
	b.createClaims(t)
	log := func() (p kadm.PartitionDetail) {
		testutil.Until(t, time.Minute, "the brokers tell of the claims log", func() bool {
			topics, err := b.admin.ListTopics(minute(t), b.claimsTopic())
			if err != nil || len(topics[b.claimsTopic()].Partitions) != 1 {
				return false
			}
			p = topics[b.claimsTopic()].Partitions[0]
			return true
		})
		return p
	}
	end := func() (offset int64) {
		testutil.Until(t, time.Minute, "the claims log has an end", func() bool {
			ends, err := b.admin.ListEndOffsets(minute(t), b.claimsTopic())
			o, ok := ends.Lookup(b.claimsTopic(), 0)
			offset = o.Offset
			return err == nil && ok && o.Err == nil
		})
		return offset
	}

	j := newJudge(t)
	p := b.process(t, "p", j, func(c *kafka.Config) { c.Timing.TTL = 8 * time.Second })
	held := make([]*ownership.Tenure, slots)
	claim := func(times int) {
		t.Helper()
		for range times {
			for i, old := range held {
				if old != nil {
					_ = old.Release(minute(t)) // that it has ended is in the log, or may be
				}
				var err error
				held[i], err = p.Acquire(minute(t), b.slot(i))
				testutil.Must(t, err)
			}
		}
	}
	claim(2)
	at := log()
	leader, follower := int(at.Leader), int(at.Replicas[0])
	if follower == leader {
		follower = int(at.Replicas[1])
	}
	testutil.Must(t, b.cluster.Node(follower).Freeze())
	testutil.Until(t, time.Minute, "the leader is alone", func() bool { return slices.Equal(log().ISR, []int32{int32(leader)}) })
	kept := end()
	claim(5)
	lost := end() - kept

	testutil.Must(t, b.cluster.Node(leader).Kill())
	testutil.Must(t, b.cluster.Node(follower).Thaw())
	var set kadm.TopicsSet
	set.Add(b.claimsTopic(), 0)
	testutil.Until(t, time.Minute, "the one that lacks the tail leads", func() bool {
		_, err := b.admin.ElectLeaders(minute(t), kadm.ElectLiveReplica, set)
		return err == nil && log().Leader == int32(follower)
	})
	began := time.Now()
	for _, tn := range held {
		select {
		case <-tn.Done():
		case <-time.After(time.Minute):
			t.Fatalf("%s is still %v under token %d, whose claim is lost", tn.Resource(), tn.State(), tn.Token())
		}
	}
	over := time.Since(began)
	claim(2) // the judge sees that tokens rise
	testutil.Must(t, b.cluster.Heal(t.Context()))
	claim(2)
	for _, tn := range held {
		_ = tn.Release(minute(t))
	}
	testutil.Figure(t, "%d records of the claims log were lost; what was claimed in them was over after %v", lost, over.Round(10*time.Millisecond))
	if lost < slots {
		t.Error("no claim was lost")
	}
	j.report(t, "unclean election")
}
