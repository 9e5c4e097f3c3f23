//go:build linux

package maintenance

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func newAdmin(t *testing.T, hosts []string) *kadm.Client {
	admin, err := kadm.NewOptClient(kgo.SeedBrokers(hosts...))
	testutil.Must(t, err)
	t.Cleanup(admin.Close)
	return admin
}

// finalizeUpgrade raises the feature levels, as an operator does after the last broker's upgrade. That changes the
// transaction protocol under the running producers.
func finalizeUpgrade(t *testing.T, hosts []string) {
	admin := newAdmin(t, hosts)
	versions, err := admin.ApiVersions(t.Context())
	testutil.Must(t, err)
	broker := versions.Sorted()[0]
	testutil.Must(t, broker.Err)
	supported := broker.Raw().SupportedFeatures
	for _, name := range []string{"metadata.version", "transaction.version", "group.version", "eligible.leader.replicas.version"} {
		i := slices.IndexFunc(supported, func(f kmsg.ApiVersionsResponseSupportedFeature) bool { return f.Name == name })
		if i < 0 {
			t.Fatalf("broker %d does not support the feature %s", broker.NodeID, name)
		}
		update := kadm.FeatureUpdate{Feature: name, MaxVersionLevel: supported[i].MaxVersion, UpgradeType: 1}
		testutil.Must(t, testutil.Poll(patience, func() error {
			results, err := admin.UpdateFeatures(t.Context(), false, update)
			return errors.Join(err, results.Error())
		}))
	}
}

// reassignPartitions moves the leader's replica of every partition to the broker that has none. So each group and each
// transactional id gets another coordinator, and its former one no longer has the data.
func reassignPartitions(t *testing.T, hosts []string) {
	admin := newAdmin(t, hosts)
	before, err := admin.Metadata(t.Context())
	testutil.Must(t, err)
	for _, topic := range []string{"__consumer_offsets", "__transaction_state"} {
		if !before.Topics.Has(topic) {
			t.Fatalf("the brokers do not list %s", topic)
		}
	}
	var plan kadm.AlterPartitionAssignmentsReq
	partitions := 0
	before.Topics.EachPartition(func(p kadm.PartitionDetail) {
		others := slices.DeleteFunc(before.Brokers.NodeIDs(), func(id int32) bool { return id == p.Leader })
		plan.Assign(p.Topic, p.Partition, others)
		partitions++
	})
	results, err := admin.AlterPartitionAssignments(t.Context(), plan)
	testutil.Must(t, errors.Join(err, results.Error()))
	testutil.Must(t, testutil.Poll(patience, func() error { return checkReassigned(t.Context(), admin, plan) }))
	testutil.Figure(t, "%d partitions changed their leader and one replica, in %v", partitions, before.Topics.Names())
}

func checkReassigned(ctx context.Context, admin *kadm.Client, plan kadm.AlterPartitionAssignmentsReq) error {
	now, err := admin.Metadata(ctx)
	if err != nil {
		return err
	}
	for topic, partitions := range plan {
		for partition, want := range partitions {
			got := now.Topics[topic].Partitions[partition].Replicas
			if !slices.Equal(got, want) {
				return fmt.Errorf("partition %d of %s has the replicas %v, want %v", partition, topic, got, want)
			}
		}
	}
	return nil
}
