//go:build linux

package throughput_test

import (
	"context"
	cryptorand "crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
)

const (
	countPartitions = 12
	countValueSize  = 100
	countPatience   = 5 * time.Minute
)

// counting has the topics of one round. It observes a counter only through the broker, so both sides are measured alike.
type counting struct {
	brokers
	b        *testing.B
	spec     counterSpec
	producer *kgo.Client
	random   *rand.ChaCha8
	keys     []int // The input repeats this order.
	sent     int
}

func newCounting(b *testing.B, s brokers, keys int) *counting {
	listed, err := s.admin.ListBrokers(b.Context())
	testutil.Must(b, err)
	address := net.JoinHostPort(listed[0].Host, fmt.Sprint(listed[0].Port))
	group := "count-" + cryptorand.Text()[:8]
	c := &counting{brokers: s, b: b, random: rand.NewChaCha8([32]byte{})}
	c.spec = counterSpec{Broker: address, Group: group, In: group + "-in", Out: group + "-out", Folder: b.TempDir()}
	c.keys = rand.New(c.random).Perm(keys)
	created, err := s.admin.CreateTopics(b.Context(), countPartitions, 1, nil, c.spec.In, c.spec.Out)
	testutil.Must(b, errors.Join(err, created.Error()))
	testutil.Must(b, kafka.CreateClaimsTopic(b.Context(), c.spec.config(), s.seeds))
	c.producer, err = kgo.NewClient(s.seeds, uncompressed)
	testutil.Must(b, err)
	return c
}

func (c *counting) close() {
	c.producer.Close()
	for _, topic := range []string{c.spec.In, c.spec.Out, c.spec.changelog()} {
		c.deleteTopic(c.b, topic)
	}
}

// send repeats a key only after all others, so a commit can hardly combine two changes of the state.
func (c *counting) send(records int) { c.sendWith(records, func(*kgo.Record) {}) }

// sendWith lets prepare change each record. During that call, c.sent is the record's number.
func (c *counting) sendWith(records int, prepare func(*kgo.Record)) {
	produced := kgo.AbortingFirstErrPromise(c.producer)
	for range records {
		r := &kgo.Record{Topic: c.spec.In, Key: fmt.Appendf(nil, "%010d", c.keys[c.sent%len(c.keys)]), Value: make([]byte, countValueSize)}
		_, _ = c.random.Read(r.Value)
		prepare(r)
		c.producer.Produce(c.b.Context(), r, produced.Promise())
		c.sent++
	}
	testutil.Must(c.b, produced.Err())
}

// awaitCommitted waits until the group has committed at least that many records, and returns their number.
func (c *counting) awaitCommitted(records int) (committed int) {
	for began := time.Now(); time.Since(began) < countPatience; time.Sleep(50 * time.Millisecond) {
		offsets, _ := c.admin.FetchOffsets(c.b.Context(), c.spec.Group)
		committed = 0
		for _, o := range offsets[c.spec.In] {
			committed += int(max(0, o.At))
		}
		if committed >= records {
			return committed
		}
	}
	c.b.Fatalf("%d of %d records are committed", committed, records)
	return 0
}

func (c *counting) outputEnds() kadm.Offsets { return c.ends(c.spec.Out) }

func (c *counting) ends(topic string) kadm.Offsets {
	ends, err := c.admin.ListEndOffsets(c.b.Context(), topic)
	testutil.Must(c.b, errors.Join(err, ends.Error()))
	return ends.Offsets()
}

func (c *counting) hasOpenTransaction() (open bool) {
	ends := c.outputEnds()
	stable, err := c.admin.ListCommittedOffsets(c.b.Context(), c.spec.Out)
	testutil.Must(c.b, errors.Join(err, stable.Error()))
	stable.Each(func(o kadm.ListedOffset) { open = open || o.Offset < ends[o.Topic][o.Partition].At })
	return open
}

// readOutput passes committed records and transaction markers to done, until it has returned true for every partition.
func (c *counting) readOutput(from kgo.Opt, done func(*kgo.Record) bool) {
	cl, err := kgo.NewClient(c.seeds, from, kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(), kgo.FetchMaxWait(50*time.Millisecond))
	testutil.Must(c.b, err)
	defer cl.Close()
	ctx, cancel := context.WithTimeout(c.b.Context(), countPatience)
	defer cancel()
	for finished := map[int32]bool{}; len(finished) < countPartitions; {
		fetches := cl.PollFetches(ctx)
		testutil.Must(c.b, fetches.Err())
		for r := range fetches.RecordsAll() {
			if done(r) {
				finished[r.Partition] = true
			}
		}
	}
}

// verify requires the outputs of each key to count from 1 to the number of its inputs.
func (c *counting) verify() {
	c.awaitCommitted(c.sent)
	ends := c.outputEnds()[c.spec.Out]
	counts := make([]int, len(c.keys))
	c.readOutput(kgo.ConsumeTopics(c.spec.Out), func(r *kgo.Record) bool {
		if !r.Attrs.IsControl() {
			key, err := strconv.Atoi(string(r.Key))
			counts[key]++
			if got := binary.BigEndian.Uint64(r.Value); err != nil || got != uint64(counts[key]) {
				c.b.Fatalf("output %d of key %q is %d", counts[key], r.Key, got)
			}
		}
		return r.Offset+1 >= ends[r.Partition].At
	})
	for i, key := range c.keys {
		if want := (c.sent - i + len(c.keys) - 1) / len(c.keys); counts[key] != want {
			c.b.Fatalf("key %d has %d outputs, want %d", key, counts[key], want)
		}
	}
}
