//go:build linux

package kafka_test

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

var javaPartitions = testutil.Sized(4, 12)

const (
	produceInterval = 50 * time.Millisecond
	// batchTime keeps a batch in flight during most rebalances, so that an early handover repeats records.
	batchTime = 300 * time.Millisecond
	// currentClient selects the Java client that comes with the brokers.
	currentClient = ""
	// javaSession is the default session timeout of a Java consumer. A shorter pause shows that no session had to expire.
	javaSession = 45 * time.Second
)

// javaGroup is a group of Java consumers and Workers. Member names are also client ids.
type javaGroup struct {
	*bed
	t        *testing.T
	java     []string
	jvm      *javaProcess // runs the Java consumers that start next
	topics   []string     // of the Java consumers that start next
	members  map[string]func()
	log      deliveryLog
	troubles troubleList
	produced atomic.Int64 // records in each partition

	stopProducing func()
	// startsAfterJava counts the calls of Work that began at an offset without a leader epoch, after a Java consumer's record.
	startsAfterJava atomic.Int32
}

// newJavaGroup returns an empty group without offsets, and makes the test parallel.
func newJavaGroup(t *testing.T, clientVersion string) *javaGroup {
	g := prepareJavaGroup(t, clientVersion)
	t.Parallel()
	g.newJVM()
	return g
}

// prepareJavaGroup returns an empty group without a JVM.
func prepareJavaGroup(t *testing.T, clientVersion string) *javaGroup {
	g := &javaGroup{bed: newBed(t, javaPartitions), t: t, java: cluster.JavaClient(t, clientVersion), members: map[string]func(){}}
	if user, _ := g.cluster.Credentials(); user != "" {
		t.Skip("not applicable: the Java consumers do not log in")
	}
	g.topics = g.cfg.Topics
	// A starved machine must not cost a tenure or a commit, which would repeat records.
	g.cfg.Timing = ownership.Timing{TTL: 2 * time.Minute, RenewEvery: 3 * time.Second, RequestTimeout: 20 * time.Second, Drain: time.Minute}
	g.cfg.RebalanceTimeout = 5 * time.Minute
	return g
}

// newRunningJavaGroup returns an empty group that has offsets, and whose topic receives records.
func newRunningJavaGroup(t *testing.T, clientVersion string) *javaGroup {
	g := newJavaGroup(t, clientVersion)
	var offsets kadm.Offsets
	for p := range int32(javaPartitions) {
		offsets.AddOffset(g.topic(), p, 0, -1)
	}
	testutil.Must(t, g.admin.CommitAllOffsets(minute(t), g.cfg.Group, offsets))
	g.startProducing()
	return g
}

func (g *javaGroup) newJVM() {
	g.jvm = startJavaProcess(g.t, g.java, g.brokerAddresses(g.t), g.cfg.Group, &g.log)
}

// startProducing writes a record to every partition at once, and then after each produceInterval.
func (g *javaGroup) startProducing() {
	cl, err := kgo.NewClient(append(reach(g.cluster), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	testutil.Must(g.t, err)
	produce := func() error {
		var records []*kgo.Record
		for p := range int32(javaPartitions) {
			records = append(records, &kgo.Record{Topic: g.topic(), Partition: p})
		}
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		g.produced.Add(1)
		return cl.ProduceSync(ctx, records...).FirstErr()
	}
	stop := make(chan struct{})
	var producing sync.WaitGroup
	g.stopProducing = sync.OnceFunc(func() {
		close(stop)
		producing.Wait()
		cl.Close()
	})
	g.t.Cleanup(g.stopProducing)
	testutil.Must(g.t, produce())
	producing.Go(func() {
		for tick := time.Tick(produceInterval); ; {
			select {
			case <-stop:
				return
			case <-tick:
			}
			if err := produce(); err != nil {
				g.t.Error("producing:", err)
				return
			}
		}
	})
}

func (g *javaGroup) startJava(name string, settings ...string) {
	jvm := g.jvm
	jvm.send(append([]string{"start", name, strings.Join(g.topics, ",")}, settings...)...)
	g.members[name] = func() {
		jvm.send("stop", name)
		g.await(name, stopped)
		g.checkFailures()
	}
}

// checkFailures ends the test if a running Java consumer has thrown an exception.
func (g *javaGroup) checkFailures() {
	if e, ok := g.log.last(func(e deliveryEvent) bool { return e.kind == failed && g.members[e.member] != nil }); ok {
		g.t.Fatalf("%s failed with %s", e.member, e.topic)
	}
}

func (g *javaGroup) await(member string, kind deliveryKind) (e deliveryEvent) {
	g.t.Helper()
	testutil.Until(g.t, 2*time.Minute, member+" has "+string(kind), func() (ok bool) {
		e, ok = g.log.lastOfMember(member, kind)
		return ok
	})
	return e
}

func (g *javaGroup) startWorker(name string, opts ...kgo.Opt) {
	cfg := kafka.WorkerConfig{Config: g.cfg, Transactions: &kafka.FenceConfig{}}
	cfg.Owner = name
	cfg.Hooks = ownership.Hooks{&g.troubles, ownership.NewLogHook(slog.New(slog.NewTextHandler(g.t.Output(), nil)))}
	cfg.Work = func(ctx context.Context, p *kafka.Partition) error { return g.work(ctx, name, p) }
	worker, err := kafka.NewWorker(minute(g.t), cfg, slices.Concat(g.opts, opts, []kgo.Opt{kgo.ClientID(name)})...)
	testutil.Must(g.t, err)
	g.t.Cleanup(func() { _ = worker.Close(context.Background()) })
	g.members[name] = func() { testutil.Must(g.t, worker.Close(minute(g.t))) }
}

// work logs a record before it commits, so a failed commit shows as a repeat.
func (g *javaGroup) work(ctx context.Context, name string, p *kafka.Partition) error {
	note := func(kind deliveryKind, offset int64) {
		g.log.add(deliveryEvent{kind: kind, member: name, topic: p.Topic(), partition: p.ID(), offset: offset, at: monotonic()})
	}
	note(assigned, -1)
	defer note(revoked, -1)
	if last, _ := g.log.lastProcessed(p.Topic(), p.ID()); strings.HasPrefix(last.member, "java") && p.Start() > 0 && p.StartEpoch() < 0 {
		g.startsAfterJava.Add(1)
	}
	for {
		batch, err := p.Next(ctx)
		if err != nil {
			return err
		}
		for _, r := range batch {
			note(processed, r.Offset)
		}
		time.Sleep(batchTime)
		if _, err := p.CommitWith(context.WithoutCancel(ctx), batch[len(batch)-1]); err != nil {
			note(uncommitted, -1)
			return err
		}
	}
}

// stop shuts a member down in order.
func (g *javaGroup) stop(name string) {
	g.members[name]()
	delete(g.members, name)
}

// describe returns the group if it is stable and has exactly the running members.
func (g *javaGroup) describe() (_ kadm.DescribedGroup, complete bool) {
	groups, _ := g.admin.DescribeGroups(g.t.Context(), g.cfg.Group)
	group := groups[g.cfg.Group]
	var names []string
	for _, m := range group.Members {
		names = append(names, m.ClientID)
	}
	slices.Sort(names)
	return group, group.State == "Stable" && slices.Equal(names, slices.Sorted(maps.Keys(g.members)))
}

// owners returns the assigned member of each partition of a topic.
func owners(group kadm.DescribedGroup, topic string) map[int32]string {
	members := map[int32]string{}
	for _, m := range group.Members {
		assignment, ok := m.Assigned.AsConsumer()
		if !ok {
			continue
		}
		for _, t := range assignment.Topics {
			for _, p := range t.Partitions {
				if t.Topic == topic {
					members[p] = m.ClientID
				}
			}
		}
	}
	return members
}

// ledByWorker reports whether the assignments have the user data that only Tenure adds.
func ledByWorker(group kadm.DescribedGroup) bool {
	assignment, ok := group.Members[0].Assigned.AsConsumer()
	return ok && len(assignment.UserData) > 0
}

// settle waits until the running members have all partitions, and each partition's owner has processed a new record.
func (g *javaGroup) settle() (group kadm.DescribedGroup) {
	g.t.Helper()
	began := monotonic()
	produced := g.produced.Load()
	names := strings.Join(slices.Sorted(maps.Keys(g.members)), ", ")
	testutil.Until(g.t, 3*time.Minute, "all partitions are consumed by "+names, func() (complete bool) {
		g.checkFailures()
		group, complete = g.describe()
		assignment := owners(group, g.topic())
		for p := range int32(javaPartitions) {
			last, ok := g.log.lastProcessed(g.topic(), p)
			complete = complete && ok && last.member == assignment[p] && last.offset >= produced
		}
		return complete
	})
	g.t.Logf("%s: settled after %.1f s; a Worker leads: %t", names, (monotonic() - began).Seconds(), ledByWorker(group))
	return group
}

// drain stops the producer, lets the members catch up, stops them, and checks the offsets.
func (g *javaGroup) drain() deliveryReport {
	g.t.Helper()
	g.stopProducing()
	end := g.produced.Load()
	for p := range int32(javaPartitions) {
		testutil.Until(g.t, 2*time.Minute, "the last record is processed", func() bool {
			last, _ := g.log.lastProcessed(g.topic(), p)
			return last.offset == end-1
		})
	}
	for name := range g.members {
		g.stop(name)
	}
	for _, o := range g.offsets() {
		if o.At != end {
			g.t.Errorf("partition %d is committed at %d, want %d", o.Partition, o.At, end)
		}
	}
	return g.log.report(g.topic(), int32(javaPartitions))
}

// finish drains the group, and checks order and exclusive ownership.
func (g *javaGroup) finish() deliveryReport {
	g.t.Helper()
	report := g.drain()
	for _, fault := range report.faults[:min(10, len(report.faults))] {
		g.t.Error(fault)
	}
	testutil.Figure(g.t, "%d records, %d skipped, %d repeated; the longest pause of a partition was %.1f s",
		report.records, report.skipped, report.repeated, report.pause.Seconds())
	return report
}

// finishExactlyOnce is finish for a run in which every member stops in order.
func (g *javaGroup) finishExactlyOnce() {
	g.t.Helper()
	report := g.finish()
	if want := g.produced.Load() * int64(javaPartitions); report.records != want || report.repeated > 0 {
		g.t.Errorf("want each of %d records once", want)
	}
	if report.pause >= javaSession {
		g.t.Errorf("want no pause of %v", javaSession)
	}
}

// offsets returns the committed offset of every partition.
func (g *javaGroup) offsets() map[int32]kadm.OffsetResponse {
	g.t.Helper()
	offsets, err := g.admin.FetchOffsetsForTopics(minute(g.t), g.cfg.Group, g.topic())
	testutil.Must(g.t, err)
	return offsets[g.topic()]
}

// heard reports whether a Worker's hooks got an error that contains text.
func (g *javaGroup) heard(text string) bool {
	return slices.ContainsFunc(g.troubles.all(), func(err error) bool { return strings.Contains(err.Error(), text) })
}
