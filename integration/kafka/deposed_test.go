//go:build linux

package kafka_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// One broker is cut off from the others, but not from the clients. It was the coordinator of every group, and the leader of the
// input. Each client of the last owners asks it with some probability, so the test has many groups.
func TestDeposedBrokerRepeatsNoOutput(t *testing.T) {
	cluster.FullOnly(t)
	c := three.ForTest(t)
	if err := c.CanIsolate(); err != nil {
		t.Skip(err)
	}
	d := newDeposedBed(t, c, 16)
	all := kgo.SeedBrokers(c.Addresses()...)
	d.copyMore(10, all)

	reconnect, err := c.Node(int(d.deposed)).Isolate(t.Context())
	testutil.Must(t, err)
	defer reconnect()
	testutil.Until(t, time.Minute, "the broker is deposed", d.isDeposed)
	d.admin = d.connect(t)
	d.copyMore(100, d.healthySeeds)
	d.copyMore(1, all)

	copies := d.countOutput()
	for _, group := range d.groups {
		if copies[group] != d.inputs {
			t.Errorf("%s has committed %d outputs for %d inputs", group, copies[group], d.inputs)
		}
	}
}

// deposedBed has groups that copy one topic to another. The test's own clients avoid the deposed broker.
type deposedBed struct {
	*bed
	t            *testing.T
	in, out      string
	deposed      int32
	healthySeeds kgo.Opt
	groups       []string
	inputs       int
}

func newDeposedBed(t *testing.T, c *cluster.Cluster, groups int) *deposedBed {
	d := &deposedBed{bed: newBedOn(t, c, 1), t: t, out: unique("out")}
	d.createTopic(t, d.out, 1, 3, nil)
	// The coordinator is chosen first, because a broker that an earlier test has restarted coordinates no group.
	testutil.Await(t, time.Minute, func() error {
		coordinator := d.admin.FindGroupCoordinators(minute(t), d.cfg.Group)[d.cfg.Group]
		d.deposed = coordinator.NodeID
		return coordinator.Err
	})
	testutil.Until(t, time.Minute, "that coordinator leads a new input", func() bool {
		d.in = unique("in")
		d.createTopic(t, d.in, 1, 3, nil)
		topics, err := d.admin.ListTopics(minute(t), d.in)
		testutil.Must(t, err)
		return topics[d.in].Partitions[0].Leader == d.deposed
	})
	for tries := 0; len(d.groups) < groups; tries++ {
		if tries == 100*groups {
			t.Fatalf("broker %d coordinates only %d of %d groups", d.deposed, len(d.groups), tries)
		}
		d.cfg.Group = unique("group")
		if d.admin.FindGroupCoordinators(minute(t), d.cfg.Group)[d.cfg.Group].NodeID == d.deposed {
			d.createClaims(t)
			d.groups = append(d.groups, d.cfg.Group)
		}
	}
	d.healthySeeds = kgo.SeedBrokers(slices.Delete(slices.Clone(c.Addresses()), int(d.deposed), int(d.deposed)+1)...)
	d.opts = append(d.opts, d.healthySeeds)
	return d
}

func (d *deposedBed) isDeposed() bool {
	admin, err := kadm.NewOptClient(d.opts...)
	testutil.Must(d.t, err)
	defer admin.Close()
	brokers, err := admin.ListBrokers(minute(d.t))
	return err == nil && len(brokers) == 2 && !slices.Contains(brokers.NodeIDs(), d.deposed)
}

// copyMore adds records, and runs a new Worker in each group until it has committed them.
func (d *deposedBed) copyMore(records int, seeds kgo.Opt) {
	var batch []*kgo.Record
	for range records {
		batch = append(batch, &kgo.Record{Topic: d.in})
	}
	testutil.Must(d.t, d.client(d.t).ProduceSync(minute(d.t), batch...).FirstErr())
	d.inputs += records
	began := time.Now()
	var workers sync.WaitGroup
	for _, group := range d.groups {
		workers.Go(func() {
			if err := d.copyAll(group, seeds); err != nil {
				d.t.Errorf("%s, up to %d inputs: %v", group, d.inputs, err)
			}
		})
	}
	workers.Wait()
	d.t.Logf("%d records took %v", records, time.Since(began).Round(time.Second))
}

func (d *deposedBed) copyAll(group string, seeds kgo.Opt) error {
	ctx, cancel := context.WithTimeout(d.t.Context(), 3*time.Minute)
	defer cancel()
	w, err := kafka.NewWorker(ctx, kafka.WorkerConfig{
		Config: kafka.Config{Group: group, Topics: []string{d.in}, Owner: "owner", Hooks: ownership.Hooks{troubleLog{d.t, group}}},
		Handle: func(context.Context, *kgo.Record) ([]*kgo.Record, error) {
			return []*kgo.Record{{Topic: d.out, Key: []byte(group)}}, nil
		},
	}, seeds)
	if err != nil {
		return err
	}
	defer w.Close(d.t.Context())
	for retry.Sleep(ctx, 250*time.Millisecond) == nil {
		if offsets, _ := d.admin.FetchOffsets(ctx, group); offsets[d.in][0].At == int64(d.inputs) {
			return nil
		}
	}
	return fmt.Errorf("waiting for the commit: %w", ctx.Err())
}

type troubleLog struct {
	t     *testing.T
	group string
}

func (l troubleLog) OnTrouble(e ownership.TroubleEvent) { l.t.Log(l.group, e.Err) }

// countOutput returns the committed records of each group.
func (d *deposedBed) countOutput() map[string]int {
	cl := d.client(d.t, kgo.ConsumeTopics(d.out), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	ctx := minute(d.t)
	testutil.Must(d.t, cl.ProduceSync(ctx, &kgo.Record{Topic: d.out, Key: []byte("end")}).FirstErr())
	copies := map[string]int{}
	for copies["end"] == 0 {
		fetches := cl.PollFetches(ctx)
		testutil.Must(d.t, fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) { copies[string(r.Key)]++ })
	}
	return copies
}
