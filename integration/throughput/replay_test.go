//go:build linux

package throughput_test

import (
	"encoding/binary"
	"maps"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// keyInterval is the time between two records of a key. Every second record is thus a duplicate, and a window counts one or two.
const keyInterval = 6 * time.Minute

// replay is a round of a timerJob on a day-old backlog.
type replay struct {
	*counting
	origin time.Time
	ticker *kgo.Client
}

// newReplay sends the backlog. Each value starts with the record's number.
func newReplay(b *testing.B, s brokers, job timerJob, keys, records int) *replay {
	ticker, err := kgo.NewClient(s.seeds, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	testutil.Must(b, err)
	r := &replay{counting: newCounting(b, s, keys), origin: time.Now().Add(-24 * time.Hour).Truncate(timerPeriod), ticker: ticker}
	r.spec.Job = job
	r.sendWith(records, func(record *kgo.Record) {
		record.Timestamp = time.UnixMilli(r.millisOf(r.sent))
		binary.BigEndian.PutUint64(record.Value, uint64(r.sent))
	})
	return r
}

func (r *replay) close() {
	r.ticker.Close()
	r.counting.close()
}

func (r *replay) millisOf(record int) int64 {
	return r.origin.UnixMilli() + int64(record)*keyInterval.Milliseconds()/int64(len(r.keys))
}

// tick sends each partition a record without a key, as the live traffic after the backlog. Kafka Streams would otherwise never
// expire the last keys.
func (r *replay) tick() {
	var ticks []*kgo.Record
	for p := range int32(countPartitions) {
		ticks = append(ticks, &kgo.Record{Topic: r.spec.In, Partition: p})
	}
	testutil.Must(r.b, r.ticker.ProduceSync(r.b.Context(), ticks...).FirstErr())
}

// expiry describes the commit that has emptied the state.
type expiry struct {
	at        time.Time     // By the broker's transaction marker.
	cpu       time.Duration // Of the process, since its start.
	deletions int           // In the whole changelog.
}

// awaitExpiry sends ticks until the state is empty. It reads the changelog only once that has stopped growing, so that the read
// takes no processor from the measured process.
func (r *replay) awaitExpiry(p *counterProcess) (e expiry) {
	const quiet = 3 * time.Second
	var ends map[int32]kadm.Offset
	var cpu time.Duration
	testutil.Until(r.b, countPatience, "all keys expire", func() (empty bool) {
		for grown := time.Now(); time.Since(grown) < quiet; time.Sleep(100 * time.Millisecond) {
			r.tick()
			if latest := r.ends(r.spec.changelog())[r.spec.changelog()]; !maps.Equal(latest, ends) {
				ends = latest
				grown = time.Now()
				cpu = p.processorTime()
			}
		}
		e, empty = r.readChangelog(ends)
		return empty
	})
	e.cpu = cpu
	return e
}

func (r *replay) readChangelog(ends map[int32]kadm.Offset) (e expiry, empty bool) {
	stored := make([]bool, len(r.keys))
	var last [countPartitions]*kgo.Record
	r.readOutput(kgo.ConsumeTopics(r.spec.changelog()), func(record *kgo.Record) bool {
		end := ends[record.Partition].At
		if record.Offset >= end {
			return true
		}
		last[record.Partition] = record
		if key, err := strconv.Atoi(string(record.Key)); err == nil { // The others are markers and barriers.
			stored[key] = record.Value != nil
			if record.Value == nil {
				e.deletions++
			}
		}
		return record.Offset+1 == end
	})
	for _, record := range last {
		if !record.Attrs.IsControl() {
			return e, false
		}
		if record.Timestamp.After(e.at) {
			e.at = record.Timestamp
		}
	}
	return e, !slices.Contains(stored, true)
}

// timedOutput is the timestamp of an output, and the number at the start of its value.
type timedOutput struct {
	millis int64
	number uint64
}

// expectedOutputs returns those of each key.
func (r *replay) expectedOutputs() [][]timedOutput {
	period := timerPeriod.Milliseconds()
	outputs := make([][]timedOutput, len(r.keys))
	for i, key := range r.keys {
		var expires int64
		for n := i; n < r.sent; n += len(r.keys) {
			switch at := r.millisOf(n); {
			case r.spec.Job == dedupJob && at >= expires:
				expires = at + period
				outputs[key] = append(outputs[key], timedOutput{at, uint64(n)})
			case r.spec.Job == windowJob && at >= expires:
				expires = at - at%period + period
				outputs[key] = append(outputs[key], timedOutput{expires, 1})
			case r.spec.Job == windowJob:
				outputs[key][len(outputs[key])-1].number++
			}
		}
	}
	return outputs
}

// verify requires exactly the expected outputs of each key, in order.
func (r *replay) verify() {
	want := r.expectedOutputs()
	ends := r.outputEnds()[r.spec.Out]
	r.readOutput(kgo.ConsumeTopics(r.spec.Out), func(record *kgo.Record) bool {
		if !record.Attrs.IsControl() {
			key, err := strconv.Atoi(string(record.Key))
			got := timedOutput{record.Timestamp.UnixMilli(), binary.BigEndian.Uint64(record.Value)}
			if err != nil || len(want[key]) == 0 || got != want[key][0] {
				r.b.Fatalf("key %q has the output %v, want the first of %v", record.Key, got, want[key])
			}
			want[key] = want[key][1:]
		}
		return record.Offset+1 >= ends[record.Partition].At
	})
	for key, missing := range want {
		if len(missing) > 0 {
			r.b.Fatalf("key %d lacks the outputs %v", key, missing)
		}
	}
}
