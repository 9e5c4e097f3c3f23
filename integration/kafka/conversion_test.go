//go:build linux

package kafka_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

const mixedSlots = 12

// mixedGroup is a group that Tenure shares with other consumers.
type mixedGroup struct {
	*bed
	t           *testing.T
	judge       *judge
	troubles    troubleList
	kind        string // The API that the members use.
	name, topic string
}

func newMixedGroup(t *testing.T, brokers cluster.Kafka, kind string) *mixedGroup {
	b := newBedOn(t, brokers.ForTest(t), mixedSlots)
	b.cfg.Timing = ownership.Timing{TTL: 20 * time.Second, RenewEvery: time.Second, RequestTimeout: time.Second, Drain: 2 * time.Second}
	g := &mixedGroup{bed: b, t: t, judge: newJudge(t), kind: kind, name: b.cfg.Group, topic: b.topic()}
	switch kind {
	case "Slots":
		g.topic = g.name + "-slots"
		b.cfg.Topics = nil
		b.cfg.Slots = mixedSlots
		testutil.Must(t, kafka.CreateSlotsTopic(minute(t), b.cfg, b.opts...))
		b.known(t, g.topic)
	case "Shards":
		g.name += "-shards-set"
		g.topic = g.name + "-slots"
		b.cfg.Topics = nil
	}
	return g
}

// join starts a member that takes every slot that it can.
func (g *mixedGroup) join(owner string, opts ...kgo.Opt) {
	t, cfg := g.t, g.cfg
	cfg.Owner = owner
	cfg.Hooks = ownership.Hooks{g.judge, &g.troubles}
	opts = slices.Concat(g.opts, opts)
	switch g.kind {
	case "Worker":
		worker, err := kafka.NewWorker(minute(t), kafka.WorkerConfig{Config: cfg, Work: func(ctx context.Context, _ *kafka.Partition) error {
			<-ctx.Done()
			return ctx.Err()
		}}, opts...)
		testutil.Must(t, err)
		t.Cleanup(func() { _ = worker.Close(context.Background()) })
	case "Shards":
		backend, err := kafka.Shards(cfg, opts...)
		testutil.Must(t, err)
		member, err := shard.Join(minute(t), backend, shard.Config{Name: "set", Size: mixedSlots}, func(ctx context.Context, _ int, _ *ownership.Tenure) error {
			<-ctx.Done()
			return nil
		})
		testutil.Must(t, err)
		t.Cleanup(func() { _ = member.Close(context.Background()) })
	default:
		g.process(t, owner, g.judge, func(c *kafka.Config) { *c = cfg }, opts...).serve()
	}
}

// consumer starts a consumer that does not use Tenure.
func (g *mixedGroup) consumer(opts ...kgo.Opt) *kgo.Client {
	cl, err := kgo.NewClient(slices.Concat(g.opts, opts, []kgo.Opt{
		kgo.ClientID("stranger"), kgo.ConsumerGroup(g.name), kgo.ConsumeTopics(g.topic), kgo.HeartbeatInterval(time.Second),
	})...)
	testutil.Must(g.t, err)
	g.t.Cleanup(cl.Close)
	return cl
}

// convert starts a KIP-848 consumer and waits until it is a member.
func (g *mixedGroup) convert() *kgo.Client {
	cl := g.consumer(kgo.ServerSideBalancer())
	testutil.Until(g.t, time.Minute, "the group is converted", func() bool { return g.convertedMembers() > 0 })
	return cl
}

func (g *mixedGroup) convertedMembers() int {
	groups, _ := g.admin.DescribeConsumerGroups(g.t.Context(), g.name)
	return len(groups[g.name].Members)
}

// followForeignLeader starts a member under a plain franz-go leader, whose assignments have none of Tenure's data.
func (g *mixedGroup) followForeignLeader(opts ...kgo.Opt) *kgo.Client {
	leader := g.consumer()
	g.awaitState("Stable")
	g.join("owner", opts...)
	g.awaitHeld(mixedSlots / 2)
	return leader
}

func (g *mixedGroup) listed(o *kafka.Observer) map[string]ownership.Token {
	tokens := map[string]ownership.Token{}
	for h, err := range o.List(g.t.Context(), "") {
		testutil.Must(g.t, err)
		tokens[h.Resource] = h.Token
	}
	return tokens
}

func (g *mixedGroup) awaitHeld(n int) {
	testutil.Until(g.t, time.Minute, fmt.Sprint(n, " slots are held"), func() bool { return len(g.judge.tokens()) == n })
}

func (g *mixedGroup) awaitState(state string) {
	testutil.Until(g.t, time.Minute, "the group is "+state, func() bool {
		groups, _ := g.admin.DescribeGroups(g.t.Context(), g.name)
		return groups[g.name].State == state
	})
}

func (g *mixedGroup) awaitTrouble(text string) {
	testutil.Until(g.t, 30*time.Second, "OnTrouble reports "+text, func() bool { return strings.Contains(fmt.Sprint(g.troubles.all()), text) })
}

// awaitObserver waits until an observer shows exactly the tenures that are Held.
func (g *mixedGroup) awaitObserver() {
	o, err := kafka.NewObserver(minute(g.t), kafka.Config{Group: g.name}, g.opts...)
	testutil.Must(g.t, err)
	defer o.Close(g.t.Context())
	testutil.Await(g.t, 30*time.Second, func() error {
		shown := g.listed(o)
		held := g.judge.tokens()
		if len(held) == 0 || !maps.Equal(shown, held) {
			return fmt.Errorf("the observer shows %v, and the members hold %v", shown, held)
		}
		return nil
	})
}

func (l *troubleList) OnGroupManageError(err error) { l.add(err) }

// The scenarios mostly wait, so they all run at once, whatever -parallel says.
func TestKIP848(t *testing.T) {
	testutil.FullOnly(t)
	t.Parallel()
	if cluster.OnKafka3() {
		fallBackToClassicProtocol(newMixedGroup(t, three, "Topics"))
		return
	}
	var scenarios sync.WaitGroup
	run := func(name, kind string, scenario func(*mixedGroup)) {
		scenarios.Go(func() { t.Run(name, func(t *testing.T) { scenario(newMixedGroup(t, three, kind)) }) })
	}
	for _, kind := range []string{"Topics", "Slots", "Worker", "Shards"} {
		run("cut off/"+kind, kind, convertWhileOwnerIsCutOff)
	}
	run("stable", "Topics", joinStableGroup)
	run("first", "Topics", convertBeforeTenureJoins)
	run("foreign leader", "Topics", convertUnderForeignLeader)
	run("readmitted", "Topics", rejoinAfterEviction)
	scenarios.Wait()
}

// Kafka 3 converts no group. The consumer joins with the classic protocol, so slots still move.
func fallBackToClassicProtocol(g *mixedGroup) {
	stranger := g.consumer(kgo.ServerSideBalancer())
	g.awaitState("Stable")
	g.join("owner")
	g.awaitHeld(mixedSlots / 2)
	g.awaitTrouble(`"stranger"`)
	g.awaitObserver()
	stranger.Close()
	g.judge.shared(g.t, mixedSlots, 1)
	if err := errors.Join(g.troubles.all()...); errors.Is(err, kafka.ErrGroupConverted) {
		g.t.Errorf("a classic group is reported as converted: %v", err)
	}
}

func convertWhileOwnerIsCutOff(g *mixedGroup) {
	g.cfg.Timing.TTL = time.Minute // The owner's tenures must outlast the outage, however slowly the other members join.
	network := g.proxies(g.t)
	g.join("owner", kgo.Dialer(network.DialContext))
	g.judge.shared(g.t, mixedSlots, 1)

	// The owner leads the group. Its SyncGroup is lost and another member joins, which erases the assignments.
	var cut atomic.Bool
	outage := network.Add(faultproxy.Rule{Ops: "*", Times: -1, Fate: faultproxy.Withhold, Reply: faultproxy.Cut, If: func(r faultproxy.Request) bool {
		if r.Op == "SyncGroup" {
			cut.Store(true)
		}
		return cut.Load()
	}})
	g.join("second")
	testutil.Until(g.t, time.Minute, "the owner is cut off", cut.Load)
	healed := time.After(9 * time.Second)
	g.join("third")
	g.awaitState("PreparingRebalance")
	stranger := g.convert()
	g.awaitObserver()
	<-healed
	outage.Remove()
	g.awaitTrouble(`"stranger"`)

	stranger.Close()
	g.judge.shared(g.t, mixedSlots, 3)
	g.awaitObserver()
}

func joinStableGroup(g *mixedGroup) {
	g.join("owner")
	g.judge.shared(g.t, mixedSlots, 1)
	before := g.judge.tokens()
	g.consumer(kgo.ServerSideBalancer(), kgo.WithHooks(&g.troubles))
	g.awaitTrouble("GROUP_ID_NOT_FOUND")
	if after := g.judge.tokens(); !maps.Equal(before, after) {
		g.t.Errorf("tokens changed from %v to %v", before, after)
	}
}

func convertBeforeTenureJoins(g *mixedGroup) {
	stranger := g.convert()
	g.join("owner")
	g.awaitTrouble(`"stranger"`)
	report, err := kafka.Inspect(minute(g.t), g.cfg, g.opts...)
	if text := report.String(); err != nil || !strings.Contains(text, "KIP-848") || !strings.Contains(text, `"stranger"`) {
		g.t.Errorf("Inspect: %v\n%s", err, text)
	}
	stranger.Close()
	g.judge.shared(g.t, mixedSlots, 1)
}

func convertUnderForeignLeader(g *mixedGroup) {
	g.followForeignLeader()
	stranger := g.convert()
	g.awaitTrouble("KIP-848")
	g.awaitHeld(mixedSlots / 3)
	g.awaitObserver()
	stranger.Close()
	g.awaitHeld(mixedSlots / 2)
}

// A converted group accepts a JoinGroup with an evicted member id, so the member never hears of its eviction.
func rejoinAfterEviction(g *mixedGroup) {
	g.cfg.Timing.TTL = 8 * time.Second
	g.cfg.Timing.Grace = time.Minute
	g.cfg.AllowShortSession = true
	network := g.proxies(g.t)
	leader := g.followForeignLeader(kgo.Dialer(network.DialContext))
	before := g.judge.tokens()
	joins := network.Add(faultproxy.Rule{Ops: "JoinGroup", Times: -1, Fate: faultproxy.Withhold, Reply: faultproxy.Cut})
	stranger := g.convert()
	_, err := joins.Next(minute(g.t))
	testutil.Must(g.t, err)
	proofs := network.Add(faultproxy.Rule{Ops: "Heartbeat", Times: -1, Fate: faultproxy.Withhold, Reply: faultproxy.Cut})
	testutil.Until(g.t, time.Minute, "the owner is evicted", func() bool { return g.convertedMembers() == 2 })
	// Without the other consumers' subscriptions, the group gives the owner its former slots at once.
	stranger.PurgeTopicsFromClient(g.topic)
	leader.Close()
	testutil.Until(g.t, time.Minute, "the slots are free", func() bool {
		groups, _ := g.admin.DescribeConsumerGroups(g.t.Context(), g.name)
		members := groups[g.name].Members
		return len(members) == 1 && len(members[0].Assignment) == 0 && groups[g.name].State == "Stable"
	})
	// The group is classic again before the owner gets an assignment, so nothing shows that it was converted.
	syncs := network.Add(faultproxy.Rule{Ops: "SyncGroup", Times: -1, Fate: faultproxy.Withhold, Reply: faultproxy.Cut})
	joins.Remove()
	testutil.Until(g.t, time.Minute, "the owner is readmitted", func() bool { return g.convertedMembers() == 2 })
	proofs.Remove()
	stranger.Close()
	syncs.Remove()
	g.awaitHeld(mixedSlots)
	for slot, token := range g.judge.tokens() {
		if token <= before[slot] {
			g.t.Errorf("%s kept token %d through an eviction", slot, token)
		}
	}
}

func TestForeignLeaderOnKafka28(t *testing.T) {
	cluster.FullOnly(t)
	g := newMixedGroup(t, cluster.Kafka{Version: "2.8.2", Brokers: 1}, "Topics")
	report, err := kafka.Inspect(minute(t), g.cfg, g.opts...)
	if err != nil || len(report.Unchecked) > 0 {
		t.Errorf("Inspect before the group exists: %v\n%s", err, report)
	}
	leader := g.followForeignLeader()
	g.awaitTrouble(`"stranger"`)
	leader.Close()
	g.join("second")
	g.judge.shared(t, mixedSlots, 2)
	g.awaitObserver()
}
