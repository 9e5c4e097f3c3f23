package state

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/timers"
	"github.com/tenure-go/tenure/ownership/fence"
)

func TestTimersFollowAModel(t *testing.T) {
	random := rand.New(rand.NewPCG(testutil.Seed(t, 1), 0))
	store := emptyStore()
	store.AllowsTimers = true
	replica := emptyStore()
	want := map[string]entry{}
	for range 1000 {
		var writes []Write
		for range random.IntN(3) {
			b := &Buffer{Store: store}
			for range random.IntN(2 * maxScanned) {
				key := fmt.Sprint(random.IntN(20))
				e, found := want[key]
				switch random.IntN(3) {
				case 0:
					b.Put([]byte(key), nil)
					found = false
				case 1:
					e.value = fmt.Sprint(random.Int())
					b.Put([]byte(key), []byte(e.value))
					found = true
				default:
					e.timer = timers.Time(random.IntN(4))
					b.SetTimer([]byte(key), e.timer)
					found = found || e.timer != timers.None
				}
				want[key] = e
				if !found {
					delete(want, key)
				}
			}
			writes = append(writes, b.Publish()...)
		}
		_, _ = store.Commit(writes, func(changes []*kgo.Record, _ Content) (fence.Verdict, error) {
			replica.replay(changes)
			return fence.Accepted, nil
		})
		for _, s := range []*Store{store, replica} {
			var times []timers.Time
			for key, at := range s.Timers(timers.Last) {
				if want[string(key)].timer != at {
					t.Fatalf("%s has the timer %d, want %v", key, at, want[string(key)])
				}
				times = append(times, at)
			}
			if !maps.Equal(s.entries.latest, want) || len(times) != s.content.Timers || !slices.IsSorted(times) {
				t.Fatalf("the entries are %v with the timers %v, want %v", s.entries.latest, times, want)
			}
		}
	}
}

func TestFormatOfTimersIsFixed(t *testing.T) {
	w := Write{key: "alice", entry: entry{"5", 1767225600000}}
	content := Content{}.with(w.key, w.entry)
	text, _ := json.Marshal(Summary{Version: content.Format(), Content: content, Partitions: 12, Topics: 2})
	if want := `{"v":2,"keys":1,"bytes":206,"sum":"3311135394038005415","timers":1,"partitions":12,"topics":2}`; string(text) != want {
		t.Errorf("the summary is %s, want %s", text, want)
	}
	if headers := fmt.Sprintf("%s", emptyStore().records([]Write{w})[0].Headers); headers != "[{tenure-timer 1767225600000}]" {
		t.Errorf("the headers are %s", headers)
	}
}
