package claimlog

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/scheduling/jobstore"
)

// compactedJobs returns the state of a reader that starts after compaction, and the number of job records left.
func compactedJobs(t *testing.T, l *Log) (map[string]jobstore.Entry, int) {
	t.Helper()
	if err := l.Sync(t.Context()); err != nil {
		t.Fatal(err)
	}
	last := map[string]*kgo.Record{}
	err := l.reread(t.Context(), l.Position()-1, func(r *kgo.Record) error {
		last[string(r.Key)] = r
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	reader := &Log{jobs: map[string]*jobState{}}
	left := 0
	for _, r := range slices.SortedFunc(maps.Values(last), func(a, b *kgo.Record) int { return int(a.Offset - b.Offset) }) {
		if _, _, isJob := parseJobKey(string(r.Key)); isJob && r.Value != nil {
			reader.applyJob(string(r.Key), r.Value)
			left++
		}
	}
	return reader.Jobs(), left
}

func TestLateJobRecordsLoseAlsoAfterCompaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const name = "reports/daily"
		_, opts := claimsTopic(t)
		l := openTestLog(t, 0, opts)
		random := rand.New(rand.NewPCG(1, 0))
		for revision := int64(1); revision <= 10; revision++ {
			next := jobstore.Entry{Revision: revision, Value: fmt.Sprint("value ", revision)}
			if stored, err := l.SaveJob(t.Context(), name, next); err != nil || stored != next {
				t.Fatalf("saved %v and got %v, %v", next, stored, err)
			}
			if _, left := compactedJobs(t, l); left > 2 {
				t.Fatalf("%d records are left after revision %d", left, revision)
			}
			for _, late := range []int64{revision, 1 + random.Int64N(revision)} {
				record := &kgo.Record{Topic: l.topic, Key: fmt.Appendf(nil, "job/%d/%s/%s", late, newNonce(), name), Value: []byte("late")}
				if err := l.produce(t.Context(), []*kgo.Record{record}); err != nil {
					t.Fatal(err)
				}
			}
			compacted, _ := compactedJobs(t, l)
			if stored, err := l.Job(name); err != nil || stored != next || compacted[name] != next {
				t.Fatalf("got %v (%v), and %v after compaction; want %v", stored, err, compacted[name], next)
			}
		}
	})
}

func TestOneWriteOfAJobRevisionWins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, opts := claimsTopic(t)
		logs := []*Log{openTestLog(t, 0, opts), openTestLog(t, 0, opts), openTestLog(t, 0, opts)}
		cluster.ControlKey(kmsg.Produce.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) { // All writes are sent before one is appended.
			cluster.SleepControl(func() { time.Sleep(100 * time.Millisecond) })
			return nil, nil, false
		})
		results := make(chan jobstore.Entry)
		for i, l := range logs {
			go func() {
				stored, err := l.SaveJob(t.Context(), "report", jobstore.Entry{Revision: 1, Value: fmt.Sprint(i)})
				if err != nil {
					t.Error(err)
				}
				results <- stored
			}()
		}
		first, second, third := <-results, <-results, <-results
		if _, left := compactedJobs(t, logs[0]); first.Revision != 1 || first != second || first != third || left != 3 {
			t.Fatalf("the writers got %v, %v and %v from %d records", first, second, third, left)
		}
	})
}

// Every release must skip a job's record, whatever its version.
func TestJobsAreForeignToTokens(t *testing.T) {
	r, err := decode([]byte("job/1/"+newNonce()+"/report"), []byte(`{"v":2}`))
	if err != nil || r.Kind != kindForeign {
		t.Errorf("got %+v, %v", r, err)
	}
}
