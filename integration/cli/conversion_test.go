//go:build linux

package cli

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func testConvertedGroup(t *testing.T, f *fixture) {
	if cluster.OnKafka3() {
		t.Skip("not applicable: Kafka 3 converts no group")
	}
	t.Parallel()
	group, topic := f.name+"-mixed", f.name+"-orders"
	tenure := f.commands["kafka"].with("--group", group)
	f.createTopics(t, topic)
	testutil.Must(t, tenure.start(t, "schema", "apply").result())
	stranger, err := kgo.NewClient(slices.Concat(f.opts, []kgo.Opt{
		kgo.ClientID("stranger"), kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.ServerSideBalancer(),
	})...)
	testutil.Must(t, err)
	defer stranger.Close()
	testutil.Until(t, patience, "the consumer has joined", func() bool {
		groups, _ := f.admin.DescribeConsumerGroups(t.Context(), group)
		members := groups[group].Members
		return len(members) == 1 && len(members[0].Assignment) > 0
	})
	member, _ := stranger.GroupMetadata()
	tenure.start(t, "doctor").want(1, `client "stranger"`)
	tenure.start(t, "list").want(0, `client "stranger"`)
	tenure.start(t, "members", "--json").want(0, `"session":"`+member)
	tenure.start(t, "status", "sink").want(0, "a KIP-848 consumer has joined")
}
