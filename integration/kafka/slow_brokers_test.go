//go:build linux

package kafka_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

const (
	slowInputPartitions  = 32
	slowOutputPartitions = 3
	slowInputInterval    = 2 * time.Second // Between two records of an input partition.
	slowPeriod           = 30 * time.Second

	// A copier is behind while an input older than backlogAge has no committed output. It has caught up when it has not been
	// behind for steadyPeriod.
	backlogAge   = 4 * time.Second
	steadyPeriod = 8 * time.Second
	catchUpLimit = 2 * time.Minute
)

// slowBrokers says which brokers have the added delay.
type slowBrokers string

const (
	allBrokers slowBrokers = "all brokers"
	oneBroker  slowBrokers = "one broker" // The coordinator of both groups.
)

// memberStarts says how many members of each group start before the delay, and how many during it.
type memberStarts struct {
	name           string
	before, during int
}

var (
	nothingStarts = memberStarts{"nothing else", 1, 0}
	memberJoins   = memberStarts{"a member joins", 1, 1}
	allStart      = memberStarts{"all members start", 0, 2}
)

type slowCase struct {
	delay     time.Duration
	affected  slowBrokers
	meanwhile memberStarts
}

func (c slowCase) String() string {
	return fmt.Sprintf("%v on %s, %s", c.delay, c.affected, c.meanwhile.name)
}

// A Worker and plain franz-go copy the same input through brokers that are slow for a while. Retries can keep an overload
// alive after its cause has gone, so the Worker must catch up about as soon as franz-go does.
func TestWorkerRecoversFromSlowBrokers(t *testing.T) {
	cluster.FullOnly(t)
	brokers := three.ForTest(t)
	var cases sync.WaitGroup // Unlike t.Parallel, this runs all cases at once, whatever -parallel is.
	for _, c := range []slowCase{
		{700 * time.Millisecond, allBrokers, nothingStarts},
		{time.Second, allBrokers, memberJoins},
		{3 * time.Second, allBrokers, nothingStarts},
		{3 * time.Second, oneBroker, nothingStarts},
		{10 * time.Second, allBrokers, allStart},
	} {
		cases.Go(func() { t.Run(c.String(), func(t *testing.T) { c.run(t, brokers) }) })
	}
	cases.Wait()
}

func (c slowCase) run(t *testing.T, brokers *cluster.Cluster) {
	b := newSlowBed(t, brokers)
	b.startMembers(c.meanwhile.before)
	if c.meanwhile.before > 0 {
		testutil.Until(t, catchUpLimit, "both copiers have output", func() bool { return b.worker.outputs() > 0 && b.plain.outputs() > 0 })
		if worker, plain := b.awaitCatchUp(); !worker.done || !plain.done {
			t.Fatalf("before the delay, the Worker %v and franz-go %v", worker, plain)
		}
	}

	affected := []string{b.coordinatorOf(b.cfg.Group)}
	if c.affected == allBrokers {
		affected = b.brokerAddresses(t)
	}
	workerBefore, plainBefore, lossesBefore := b.worker.outputs(), b.plain.outputs(), b.judge.losses()
	end := time.Now().Add(slowPeriod)
	b.dialer.addDelay(affected, c.delay, end)
	time.Sleep(5 * time.Second)
	b.startMembers(c.meanwhile.during)
	time.Sleep(time.Until(end))
	workerDuring, plainDuring := b.worker.outputs()-workerBefore, b.plain.outputs()-plainBefore

	worker, plain := b.awaitCatchUp()
	testutil.Figure(t, "%v: the Worker %v and franz-go %v; they committed %d and %d records during the delay; the Worker lost %d tenures",
		c, worker, plain, workerDuring, plainDuring, b.judge.losses()-lossesBefore)
	limit := max(plain.took*6/5, plain.took+ownership.Timing{}.WithDefaults().TTL)
	if !worker.done || worker.took > limit {
		t.Errorf("the Worker %v, want at most %.1f s", worker, min(limit, catchUpLimit).Seconds())
	}
	b.wantExactOutput()
}

// slowBed has a steady input, and two groups that copy it through one slowDialer. The test's own clients have no delay.
type slowBed struct {
	*bed
	t             *testing.T
	judge         *judge
	dialer        *slowDialer
	worker, plain *copier
	plainGroup    string
	input         *steadyInput
	members       *goroutines
}

func newSlowBed(t *testing.T, c *cluster.Cluster) *slowBed {
	b := &slowBed{bed: newBedOn(t, c, slowInputPartitions), t: t, judge: newJudge(t), dialer: newSlowDialer(t)}
	// With one coordinator for both groups, a single slow broker affects them alike.
	for b.plainGroup == "" || b.coordinatorOf(b.plainGroup) != b.coordinatorOf(b.cfg.Group) {
		b.plainGroup = unique("plain")
	}
	b.worker, b.plain = b.newCopier("Worker", b.runWorker), b.newCopier("franz-go", b.runPlain)
	b.input = b.startInput()
	b.members = newGoroutines(t)
	return b
}

// coordinatorOf returns the address of a group's coordinator.
func (b *slowBed) coordinatorOf(group string) string {
	coordinator := b.admin.FindGroupCoordinators(minute(b.t), group)[group]
	testutil.Must(b.t, coordinator.Err)
	return net.JoinHostPort(coordinator.Host, fmt.Sprint(coordinator.Port))
}

// startMembers adds n members to each group. A member that fails starts again after a second, as a supervised service does.
func (b *slowBed) startMembers(n int) {
	opts := slices.Concat(b.opts, []kgo.Opt{kgo.Dialer(b.dialer.dial)})
	for range n {
		member := unique("member")
		for _, c := range []*copier{b.worker, b.plain} {
			b.members.start(func(ctx context.Context) {
				for ctx.Err() == nil {
					if err := c.run(ctx, member, slices.Clip(opts)); ctx.Err() == nil {
						b.t.Logf("%s restarts: %v", c.name, err)
						_ = retry.Sleep(ctx, time.Second)
					}
				}
			})
		}
	}
}

func (b *slowBed) runWorker(ctx context.Context, member string, opts []kgo.Opt) error {
	cfg := kafka.WorkerConfig{Config: b.cfg, Handle: func(_ context.Context, r *kgo.Record) ([]*kgo.Record, error) {
		return []*kgo.Record{b.worker.outputOf(r)}, nil
	}}
	cfg.Owner, cfg.Timing, cfg.Hooks = member, ownership.Timing{}, ownership.Hooks{b.judge}
	w, err := kafka.NewWorker(ctx, cfg, opts...)
	if err != nil {
		return err
	}
	<-ctx.Done()
	closing, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	return w.Close(closing)
}

// runPlain is the baseline. The client retries failed fetches itself, and End rewinds the input after an abort. An error of
// Begin or End is fatal for the session.
func (b *slowBed) runPlain(ctx context.Context, member string, opts []kgo.Opt) error {
	session, err := kgo.NewGroupTransactSession(append(opts,
		kgo.ConsumerGroup(b.plainGroup), kgo.ConsumeTopics(b.topic()), kgo.TransactionalID(member))...)
	if err != nil {
		return err
	}
	defer session.Close()
	for ctx.Err() == nil {
		var outputs []*kgo.Record
		session.PollFetches(ctx).EachRecord(func(r *kgo.Record) { outputs = append(outputs, b.plain.outputOf(r)) })
		if len(outputs) == 0 {
			continue
		}
		if err := session.Begin(); err != nil {
			return err
		}
		produced := session.ProduceSync(ctx, outputs...).FirstErr() == nil
		if _, err := session.End(ctx, kgo.TransactionEndTry(produced)); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// catchUp says how long a copier was behind.
type catchUp struct {
	took time.Duration
	done bool
}

func (c catchUp) String() string {
	if !c.done {
		return fmt.Sprintf("has not caught up after %.1f s", c.took.Seconds())
	}
	return fmt.Sprintf("caught up after %.1f s", c.took.Seconds())
}

// awaitCatchUp measures both copiers from now on.
func (b *slowBed) awaitCatchUp() (worker, plain catchUp) {
	began := time.Now()
	measure := func(c *copier) (result catchUp) {
		for ; result.took < catchUpLimit && !result.done; time.Sleep(50 * time.Millisecond) {
			if !c.hasCopied(b.input.olderThan(backlogAge)) {
				result.took = time.Since(began)
			}
			result.done = time.Since(began) >= result.took+steadyPeriod
		}
		return result
	}
	var both sync.WaitGroup
	both.Go(func() { worker = measure(b.worker) })
	both.Go(func() { plain = measure(b.plain) })
	both.Wait()
	return worker, plain
}

// wantExactOutput stops the input and the members, and checks that the Worker has committed each input once.
func (b *slowBed) wantExactOutput() {
	b.input.stop()
	inputs := b.input.olderThan(0)
	for end := time.Now().Add(30 * time.Second); !b.worker.hasCopied(inputs) && time.Now().Before(end); {
		time.Sleep(100 * time.Millisecond)
	}
	b.members.stop()
	copies, outputs := map[string]int{}, 0
	for partition := range int32(slowOutputPartitions) {
		for value, n := range b.decided(b.t, b.worker.topic, partition) {
			copies[value] += n
			outputs += n
		}
	}
	if outputs != inputs || len(copies) != inputs {
		b.t.Errorf("the Worker has committed %d outputs for %d of %d inputs", outputs, len(copies), inputs)
	}
}

// copier is a program that copies the input, and what a read_committed consumer has seen of its output.
type copier struct {
	name, topic string
	run         func(ctx context.Context, member string, opts []kgo.Opt) error

	mu           sync.Mutex
	seen         map[string]bool // By value.
	firstMissing int
}

func (b *slowBed) newCopier(name string, run func(context.Context, string, []kgo.Opt) error) *copier {
	c := &copier{name: name, topic: unique("out"), run: run, seen: map[string]bool{}}
	b.createTopic(b.t, c.topic, slowOutputPartitions, 3, nil)
	consumer := b.client(b.t, kgo.ConsumeTopics(c.topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	newGoroutines(b.t).start(func(ctx context.Context) {
		for ctx.Err() == nil {
			consumer.PollFetches(ctx).EachRecord(c.note)
		}
	})
	return c
}

func (c *copier) outputOf(r *kgo.Record) *kgo.Record {
	return &kgo.Record{Topic: c.topic, Key: r.Key, Value: r.Value}
}

func (c *copier) note(output *kgo.Record) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.seen[string(output.Value)] = true
	for c.seen[strconv.Itoa(c.firstMissing)] {
		c.firstMissing++
	}
}

// outputs returns how many inputs have an output.
func (c *copier) outputs() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.seen)
}

// hasCopied reports whether each of the first n inputs has an output.
func (c *copier) hasCopied(n int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.firstMissing >= n
}

// steadyInput writes rounds of one record to each input partition. The values count from 0.
type steadyInput struct {
	*goroutines

	mu     sync.Mutex
	rounds []time.Time // When the brokers acknowledged each.
}

func (b *slowBed) startInput() *steadyInput {
	producer := b.client(b.t, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.RecordDeliveryTimeout(time.Minute))
	in := &steadyInput{goroutines: newGoroutines(b.t)}
	in.start(func(ctx context.Context) {
		for value, due := 0, time.Now(); retry.Sleep(ctx, time.Until(due)) == nil; due = due.Add(slowInputInterval) {
			var round []*kgo.Record
			for partition := range int32(slowInputPartitions) {
				round = append(round, &kgo.Record{Topic: b.topic(), Partition: partition, Key: fmt.Append(nil, partition), Value: fmt.Append(nil, value)})
				value++
			}
			// A stop lets the round finish, so that the number of inputs is known.
			if err := producer.ProduceSync(context.WithoutCancel(ctx), round...).FirstErr(); err != nil {
				b.t.Errorf("writing the input: %v", err)
				return
			}
			in.mu.Lock()
			in.rounds = append(in.rounds, time.Now())
			in.mu.Unlock()
		}
	})
	return in
}

// olderThan returns how many inputs are older than age.
func (in *steadyInput) olderThan(age time.Duration) int {
	in.mu.Lock()
	defer in.mu.Unlock()
	rounds, _ := slices.BinarySearchFunc(in.rounds, time.Now().Add(-age), time.Time.Compare)
	return rounds * slowInputPartitions
}

// goroutines run until stop, or until the end of the test.
type goroutines struct {
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
}

func newGoroutines(t testing.TB) *goroutines {
	g := &goroutines{}
	g.ctx, g.cancel = context.WithCancel(t.Context())
	t.Cleanup(g.stop)
	return g
}

func (g *goroutines) start(f func(context.Context)) { g.running.Go(func() { f(g.ctx) }) }

func (g *goroutines) stop() {
	g.cancel()
	g.running.Wait()
}
