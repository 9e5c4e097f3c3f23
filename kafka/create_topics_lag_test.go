package kafka

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

// A broker creates topics in order, so a small topic can wait for thousands of other partitions.
func TestStartWaitsUntilBrokersHostANewTopic(t *testing.T) {
	lags := map[string][]kfake.Fault{
		"unknown topic": {{Keys: []kmsg.Key{kmsg.ListOffsets}, Err: kerr.UnknownTopicOrPartition}},
		"unknown id":    {{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.UnknownTopicID}},
		"not leader":    {{Keys: []kmsg.Key{kmsg.ListOffsets}, Err: kerr.NotLeaderForPartition}},
		"old metadata": {
			{Keys: []kmsg.Key{kmsg.Metadata}, Nodes: []int32{1, 2}, Err: kerr.UnknownTopicOrPartition},
			{Keys: []kmsg.Key{kmsg.Fetch, kmsg.Produce}, Err: kerr.UnknownTopicID},
		},
	}
	starts := map[string]func(*testing.T, []kgo.Opt){
		"Open": func(t *testing.T, opts []kgo.Opt) {
			openClient(t, Config{Group: "g-shards-s", Owner: "a"}, opts)
		},
		"Join": func(t *testing.T, opts []kgo.Opt) {
			work := func(ctx context.Context, _ int, _ *ownership.Tenure) error {
				<-ctx.Done()
				return nil
			}
			backend, err := Shards(Config{Group: "g", Owner: "a"}, opts...)
			testutil.Must(t, err)
			m, err := shard.Join(t.Context(), backend, shard.Config{Name: "s", Size: 2}, work)
			testutil.Must(t, err)
			testutil.Must(t, m.Close(t.Context()))
		},
	}
	for lag, faults := range lags {
		for name, start := range starts {
			t.Run(lag+"/"+name, func(t *testing.T) {
				if lag != "unknown topic" || name != "Open" {
					testutil.SkipIfShort(t)
				}
				onEmptyCluster(t, 3, func(t *testing.T, brokers *kfake.Cluster, opts []kgo.Opt) {
					hosted := time.Now().Add(time.Minute)
					injectUntil(brokers, hosted, faults)
					start(t, opts)
					if early := time.Until(hosted); early > 0 {
						t.Errorf("the start returned %v before the faults ended", early)
					}
				})
			})
		}
	}
}

func TestOpenGivesUpOnATopicThatNoBrokerHosts(t *testing.T) {
	onEmptyCluster(t, 3, func(t *testing.T, brokers *kfake.Cluster, opts []kgo.Opt) {
		brokers.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.ListOffsets}, Err: kerr.UnknownTopicOrPartition, Count: -1})
		began := time.Now()
		_, err := Open(t.Context(), Config{Group: "g", Owner: "a"}, opts...)
		if took := time.Since(began); err == nil || took > 3*time.Minute {
			t.Errorf("Open returned %v after %v, want an error within 3 minutes", err, took)
		}
	})
}

func injectUntil(brokers *kfake.Cluster, end time.Time, faults []kfake.Fault) {
	for _, fault := range faults {
		fault.Topic = "g-shards-s-claims"
		fault.Count = -1
		fault.When = func(kmsg.Request) bool { return time.Now().Before(end) }
		brokers.Fault(fault)
	}
}
