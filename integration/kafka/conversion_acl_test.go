//go:build linux

package kafka_test

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
)

// The documented ACLs of an observer do not allow ConsumerGroupDescribe. On Kafka 3 the group stays classic, so they are enough.
func TestConvertedGroupWithObserverACLs(t *testing.T) {
	cluster.FullOnly(t)
	g := newMixedGroup(t, cluster.Kafka{Brokers: 1, Auth: true}, "Topics")
	const user = "observer"
	users, err := g.admin.AlterUserSCRAMs(minute(t), nil, []kadm.UpsertSCRAM{{User: user, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: user}})
	testutil.Must(t, errors.Join(err, users.Error()))
	for _, acl := range []*kadm.ACLBuilder{
		kadm.NewACLs().Groups(g.name).Operations(kadm.OpDescribe), kadm.NewACLs().Topics(g.claimsTopic()).Operations(kadm.OpRead),
	} {
		_, err := g.admin.CreateACLs(minute(t), acl.Allow("User:"+user).AllowHosts("*").ResourcePatternType(kadm.ACLPatternLiteral))
		testutil.Must(t, err)
	}
	network := g.proxies(t)
	g.followForeignLeader(kgo.Dialer(network.DialContext))
	if cluster.OnKafka3() {
		g.consumer(kgo.ServerSideBalancer())
	} else {
		g.convert()
	}
	g.awaitHeld(mixedSlots / 3)

	o, err := kafka.NewObserver(minute(t), kafka.Config{Group: g.name}, kgo.SeedBrokers(g.cluster.Addresses()...), login(user, user))
	testutil.Must(t, err)
	defer o.Close(t.Context())
	testutil.Until(t, time.Minute, "the observer shows the holders", func() bool { return len(g.listed(o)) == mixedSlots/3 })
	for _, err = range o.Members(t.Context()) {
	}
	if cluster.OnKafka3() {
		testutil.Must(t, err)
	} else {
		tells(t, err, "grant the ACL Describe on every topic")
	}
	network.Add(faultproxy.Rule{Ops: "*", Times: -1, Fate: faultproxy.Withhold, Reply: faultproxy.Cut})
	testutil.Until(t, time.Minute, "the observer shows the eviction", func() bool { return len(g.listed(o)) == 0 })
}
