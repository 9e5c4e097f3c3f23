package kafka

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/health"
	"github.com/tenure-go/tenure/ownership/shard"
)

// groupSettings describe a release that copies each record. With state, it concatenates the values of each key.
type groupSettings struct {
	group    string // Empty for the world's.
	topics   string
	state    string
	joined   bool
	timers   bool
	assignor kgo.GroupBalancer // Of a consumer without Tenure.
}

func (s groupSettings) template() *podTemplate {
	if s.assignor != nil {
		return &podTemplate{run: s.runConsumer, unprobed: true}
	}
	return &podTemplate{run: s.runWorker}
}

func (s groupSettings) runWorker(ctx context.Context, group Config, opts []kgo.Opt) error {
	cfg := WorkerConfig{Config: group, Handle: kafkatest.CopyPair, StateTopic: s.state, CoPartitioned: s.joined}
	cfg.Topics = strings.Fields(s.topics)
	if s.group != "" {
		cfg.Group = s.group
	}
	if s.state != "" {
		cfg.Handle = appendToState
	}
	if s.timers {
		cfg.OnTimer = kafkatest.CopyPair // No timer is set.
	}
	worker, err := NewWorker(ctx, cfg, opts...)
	if err != nil {
		return err
	}
	<-ctx.Done()
	return worker.Close(context.WithoutCancel(ctx))
}

// runConsumer commits only at a revoke. A periodic commit waits for a join on a mutex, which stops the virtual time.
func (s groupSettings) runConsumer(ctx context.Context, cfg Config, opts []kgo.Opt) error {
	cl, err := kgo.NewClient(append(opts, kgo.ConsumerGroup(cfg.Group), kgo.ConsumeTopics(s.topics), kgo.Balancers(s.assignor),
		kgo.BlockRebalanceOnPoll(), kgo.AutoCommitMarks(), kgo.AutoCommitInterval(time.Hour), kgo.ProducerLinger(0))...)
	if err != nil {
		return err
	}
	defer cl.CloseAllowingRebalance()
	for ctx.Err() == nil {
		for _, r := range cl.PollFetches(ctx).Records() {
			output, _ := kafkatest.CopyPair(ctx, r)
			if err := cl.ProduceSync(context.WithoutCancel(ctx), output...).FirstErr(); err != nil {
				return err
			}
			cl.MarkCommitRecords(r)
		}
		cl.AllowRebalance()
	}
	return nil
}

// rolloutInput sends records, and computes their output.
type rolloutInput struct {
	w     *world
	sent  int
	state map[string]string
	want  []string
}

const rolloutPartitions = 2

func withRollout(t *testing.T, test func(w *world, in *rolloutInput)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, rolloutPartitions, kfake.SeedTopics(1, "out", "dead"), kfake.SeedTopics(rolloutPartitions, "xtra"))
		test(w, &rolloutInput{w: w, state: map[string]string{}})
	})
}

// send adds a record to each partition, which a member with these settings must process.
func (in *rolloutInput) send(s groupSettings) {
	for topic := range strings.FieldsSeq(s.topics) {
		for partition := range int32(rolloutPartitions) {
			in.sent++
			key := fmt.Sprint(topic, partition)
			value := fmt.Sprint(in.sent, ",")
			in.w.Send(topic, partition, key+"="+value)
			if s.state != "" {
				in.state[key] += value
				value = in.state[key]
			}
			in.want = append(in.want, key+"="+value)
		}
	}
}

func (in *rolloutInput) wantOutputAfter(wait time.Duration) {
	in.w.T.Helper()
	time.Sleep(wait)
	var got []string
	for _, r := range in.w.CommittedRecords("out") {
		got = append(got, string(r.Value))
	}
	slices.Sort(got)
	slices.Sort(in.want)
	if !slices.Equal(got, in.want) {
		in.w.T.Fatalf("the output is %v, want %v", got, in.want)
	}
}

// takeoverTime covers the two rounds of a rebalance, and is less than the TTL.
const takeoverTime = 8 * time.Second

// wantWork checks that the members with these settings have all partitions soon after the last old pod was told to stop.
func (in *rolloutInput) wantWork(s groupSettings) {
	in.w.T.Helper()
	time.Sleep(time.Second)
	in.send(s)
	in.wantOutputAfter(takeoverTime)
}

var (
	plainRelease = groupSettings{topics: "work"}
	stateRelease = groupSettings{topics: "work", state: "state"}
)

func TestRolloutFinishes(t *testing.T) {
	const (
		plain   = "members without StateTopic and CoPartitioned"
		aligned = "members with StateTopic or CoPartitioned"
		state   = "members whose use of OnTimer or whose StateTopic differs"
	)
	twoTopics := groupSettings{topics: "work xtra"}
	join := groupSettings{topics: "work xtra", joined: true}
	stateJoin := groupSettings{topics: "work xtra", joined: true, state: "state"}
	consumers := groupSettings{topics: "work", assignor: kgo.CooperativeStickyBalancer()}
	for name, c := range map[string]struct {
		old, next           groupSettings
		forwards, backwards string // The reasons of the waits.
	}{
		"same settings":                {stateRelease, stateRelease, "", ""},
		"add state":                    {plainRelease, stateRelease, plain, aligned},
		"add state to a join":          {join, stateJoin, state, state},
		"add OnTimer":                  {stateRelease, groupSettings{topics: "work", state: "state", timers: true}, state, state},
		"add CoPartitioned":            {twoTopics, join, plain, aligned},
		"add a topic":                  {plainRelease, twoTopics, "", ""},
		"replace the topic":            {plainRelease, groupSettings{topics: "xtra"}, "", ""},
		"add a joined topic":           {stateRelease, stateJoin, "other Topics (work)", "other Topics (work, xtra)"},
		"remove a joined topic":        {stateJoin, stateRelease, "other Topics (work, xtra)", "other Topics (work)"},
		"replace consumers":            {consumers, plainRelease, "", ""},
		"replace consumers with state": {consumers, stateRelease, plain, ""},
		"replace range consumers":      {groupSettings{topics: "work", assignor: kgo.RangeBalancer()}, plainRelease, `the assignor "range"`, ""},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "add state" {
				testutil.SkipIfShort(t)
			}
			withRollout(t, func(w *world, in *rolloutInput) {
				old, next := c.old.template(), c.next.template()
				d := w.deploy(old)
				d.tick = func() { in.send(c.old) }

				d.step(next)
				if d.count(old) != 1 {
					w.T.Fatal("the first new pod has replaced no old one")
				}
				d.create(next)
				d.rollOut(old) // Undone half way.
				in.wantWork(c.old)
				d.wantWait(c.forwards)

				d.rollOut(next)
				in.wantWork(c.next)
				d.wantWait(c.forwards)

				d.tick = func() { in.send(c.next) }
				d.rollOut(old)
				in.wantWork(c.old)
				d.wantWait(c.backwards)
			})
		})
	}
}

// These changes separate the state from its offsets, so the new members block until an operator decides.
func TestRolloutThatBlocksCanBeUndone(t *testing.T) {
	testutil.SkipIfShort(t)
	for reason, next := range map[string]groupSettings{
		"StateTopic differs":  {topics: "work", state: "renamed"},
		"other Topics (work)": {topics: "xtra", state: "state"},
	} {
		t.Run(reason, func(t *testing.T) {
			withRollout(t, func(w *world, in *rolloutInput) {
				d := w.deploy(stateRelease.template())
				in.wantWork(stateRelease)
				d.rollOut(next.template())
				w.Until("the state is blocked", func() bool { return d.logged("blocked", "") })
				d.wantWait(reason)
				in.send(stateRelease)
				d.rollOut(stateRelease.template())
				in.wantWork(stateRelease)
			})
		})
	}
}

func TestBrokenReleaseReplacesNoPod(t *testing.T) {
	testutil.SkipIfShort(t)
	refused := kgo.Dialer(func(context.Context, string, string) (net.Conn, error) { return nil, syscall.ECONNREFUSED })
	for reason, broken := range map[string]*podTemplate{
		"connection refused": {run: func(ctx context.Context, cfg Config, opts []kgo.Opt) error {
			return stateRelease.runWorker(ctx, cfg, append(opts, refused))
		}},
		"topic typo":                 groupSettings{topics: "work typo", joined: true}.template(),
		"check the names in Topics":  groupSettings{topics: "work dead", joined: true}.template(),
		"GROUP_AUTHORIZATION_FAILED": stateRelease.template(),
	} {
		t.Run(reason, func(t *testing.T) {
			withRollout(t, func(w *world, in *rolloutInput) {
				d := w.deploy(plainRelease.template())
				w.Cluster.ControlKey(int16(kmsg.JoinGroup), func(r kmsg.Request) (kmsg.Response, error, bool) {
					w.Cluster.KeepControl()
					response := r.ResponseKind().(*kmsg.JoinGroupResponse)
					response.ErrorCode = kerr.GroupAuthorizationFailed.Code
					return response, nil, reason == kerr.GroupAuthorizationFailed.Message
				})
				d.wantStall(broken, reason)
				in.wantWork(plainRelease)
			})
		})
	}
}

func TestWaitingPodIsReadyOnlyWhileItReachesKafka(t *testing.T) {
	withRollout(t, func(w *world, _ *rolloutInput) {
		p := w.deploy(plainRelease.template()).create(stateRelease.template())
		w.Until("the pod is ready", p.ready)
		p.link.Cut()
		time.Sleep(w.cfg.Timing.WithDefaults().TTL)
		if p.ready() {
			w.T.Error("the pod is ready without Kafka")
		}
		p.link.Heal()
		w.Until("the pod is ready again", p.ready)
	})
}

func TestWaitingWorkerClosesAtOnce(t *testing.T) {
	withRollout(t, func(w *world, _ *rolloutInput) {
		w.deploy(plainRelease.template())
		readiness := new(health.Readiness)
		next, n := w.startWorker("next", func(c *WorkerConfig) {
			c.Handle = appendToState
			c.DeadLetterTopic = "dead"
			c.StateTopic = "state"
			c.Hooks = ownership.Hooks{readiness}
		})
		w.Until("the worker reports its wait", func() bool { return n.Heard("waits until") > 0 })
		synctest.Wait()
		began := time.Now()
		testutil.Must(w.T, next.Close(w.Ctx()))
		if err := readiness.Check(w.Ctx()); err == nil || time.Since(began) > time.Second/2 {
			w.T.Errorf("Close took %v, and the probe then says %v", time.Since(began), err)
		}
	})
}

// The last old member loses its session, so it finds the new members in its group.
func TestEvictedPodWaitsLikeANewOne(t *testing.T) {
	testutil.SkipIfShort(t)
	withRollout(t, func(w *world, in *rolloutInput) {
		d := w.deploy(plainRelease.template())
		next := stateRelease.template()
		d.step(next)
		in.wantWork(plainRelease)
		last := d.pods[0]
		last.link.Cut()
		time.Sleep(time.Minute)
		last.link.Heal()
		w.Until("the old pod is ready", last.ready)
		d.rollOut(next)
		in.wantWork(stateRelease)
	})
}

// Two services without state have shared a Group unnoticed, and one of them adds state. The test follows the manual's steps.
func TestRolloutDoesNotWaitForAnotherService(t *testing.T) {
	testutil.SkipIfShort(t)
	withRollout(t, func(w *world, in *rolloutInput) {
		other := groupSettings{topics: "xtra"}
		w.deploy(other.template())
		d := w.deploy(plainRelease.template())
		d.wantStall(stateRelease.template(), "counts as another service")
		in.wantWork(plainRelease)

		d.scaleToZero()
		offsets, err := w.Admin().FetchOffsets(w.Ctx(), w.cfg.Group)
		testutil.Must(w.T, err)
		copies := kadm.Offsets{}
		for partition, o := range offsets["work"] {
			copies.AddOffset("work", partition, o.At, -1)
		}
		w.cfg.Group = "own"
		testutil.Must(w.T, w.Admin().CommitAllOffsets(w.Ctx(), w.cfg.Group, copies))
		testutil.Must(w.T, CreateClaimsTopic(w.Ctx(), w.cfg, w.Opts(w.Dial)...))
		d.rollOut(stateRelease.template())
		in.wantWork(stateRelease)
		in.wantWork(other)
	})
}

func TestReleaseWithTheGroupOfAnotherServiceReplacesNoPod(t *testing.T) {
	testutil.SkipIfShort(t)
	withRollout(t, func(w *world, in *rolloutInput) {
		other := groupSettings{topics: "xtra", state: "other-state"}
		w.deploy(other.template())
		mistaken := stateRelease
		mistaken.group = w.cfg.Group
		w.cfg.Group = "own"
		testutil.Must(w.T, CreateClaimsTopic(w.Ctx(), w.cfg, w.Opts(w.Dial)...))
		good := stateRelease.template()
		d := w.deploy(good)
		d.tick = func() { in.send(stateRelease) }
		d.wantStall(mistaken.template(), "do not stop another service")
		d.rollOut(good)
		in.wantWork(other)
	})
}

// leadership checks that one pod leads at a time, under rising tokens.
type leadership struct {
	t       *testing.T
	leaders atomic.Int32
	token   atomic.Int64
}

func (l *leadership) lead(ctx context.Context, tenure *ownership.Tenure) error {
	defer l.leaders.Add(-1)
	token := int64(tenure.Token())
	last := l.token.Swap(token)
	if leaders := l.leaders.Add(1); leaders > 1 || token <= last {
		l.t.Errorf("%d leaders, and token %d after %d", leaders, token, last)
	}
	<-ctx.Done()
	return nil
}

func (l *leadership) wantLeader() {
	l.t.Helper()
	time.Sleep(takeoverTime)
	if l.leaders.Load() != 1 {
		l.t.Fatal("no pod leads")
	}
}

func (l *leadership) withSlots(slots int) *podTemplate {
	return &podTemplate{run: func(ctx context.Context, cfg Config, opts []kgo.Opt) error {
		cfg.Slots = slots
		own, err := Open(ctx, cfg, opts...)
		if err != nil {
			return err
		}
		_ = ownership.Run(ctx, own, "leader", l.lead) // wantLeader notices an early return.
		return own.Close(context.WithoutCancel(ctx))
	}}
}

func TestRolloutFromSlotsToTheQueue(t *testing.T) {
	testutil.SkipIfShort(t)
	inQueueWorld(t, func(t *testing.T, w *world) {
		l := &leadership{t: t}
		slots, queue := l.withSlots(1), l.withSlots(0)
		d := w.deploy(slots)
		d.step(queue)
		d.rollOut(slots)
		l.wantLeader()
		d.rollOut(queue)
		l.wantLeader()
		d.wantWait("members with Slots or Topics")

		d.wantStall(slots, "stop its processes and recreate its claims topic")
		l.wantLeader()
		d.scaleToZero()
		_, err := w.Admin().DeleteTopic(w.Ctx(), "g-claims")
		testutil.Must(t, err)
		d.rollOut(slots)
		l.wantLeader()

		d.wantStall(l.withSlots(2), "must be Slots")
		l.wantLeader()
	})
}

// A rollback starts a pod with slots just as the queue mode begins.
func TestMemberWithoutItsClaimsLogIsUnready(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		l := &leadership{t: t}
		p := w.deploy(l.withSlots(1)).pods[0]
		testutil.Must(t, w.start("queue").log().StopSlots(w.Ctx()))
		w.Until("the pod is unready", func() bool { return !p.ready() })
	})
}

func (l *leadership) withShards(size int) *podTemplate {
	return &podTemplate{run: func(ctx context.Context, cfg Config, opts []kgo.Opt) error {
		backend, err := Shards(cfg, opts...)
		if err != nil {
			return err
		}
		work := func(ctx context.Context, _ int, tenure *ownership.Tenure) error { return l.lead(ctx, tenure) }
		member, err := shard.Join(ctx, backend, shard.Config{Name: "set", Size: size}, work)
		if err != nil {
			return err
		}
		<-ctx.Done()
		return member.Close(context.WithoutCancel(ctx))
	}}
}

func TestRolloutOfAShardSet(t *testing.T) {
	testutil.SkipIfShort(t)
	inQueueWorld(t, func(t *testing.T, w *world) {
		l := &leadership{t: t}
		old, next := l.withShards(1), l.withShards(1)
		d := w.deploy(old)
		d.step(next)
		d.rollOut(old)
		d.rollOut(next)
		l.wantLeader()
		d.wantWait("")
		d.wantStall(l.withShards(2), "the size of the existing set")
		d.rollOut(next)
		l.wantLeader()
	})
}
