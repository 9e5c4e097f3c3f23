package state

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership/fence"
)

func emptyStore() *Store {
	s := NewStore(txnclient.TopicPartition{}, &Budget{Max: 1 << 30})
	s.Clear()
	return s
}

func wantEntries(t *testing.T, b *Buffer, want map[string]string) {
	t.Helper()
	got := map[string]string{}
	yielded := 0
	for key, value := range b.All {
		got[string(key)] = string(value)
		yielded++
		clear(value) // It is a copy.
	}
	if !maps.Equal(got, want) || yielded != len(want) {
		t.Fatalf("%d entries %v, want %v", yielded, got, want)
	}
}

func TestStoreFollowsAModel(t *testing.T) {
	random := rand.New(rand.NewPCG(testutil.Seed(t, 1), 0))
	store := emptyStore()
	replica := emptyStore()
	committed := map[string]string{}
	for range 500 {
		succeeded := maps.Clone(committed)
		var writes []Write
		for range random.IntN(4) {
			attempt := maps.Clone(succeeded)
			buffer := &Buffer{Store: store}
			for range random.IntN(3 * maxScanned) {
				key := fmt.Sprintf("%.0d", random.IntN(30)) // 0 is the empty text.
				value := [][]byte{nil, nil, {}, fmt.Append(nil, random.Int())}[random.IntN(4)]
				buffer.Put([]byte(key), value)
				attempt[key] = string(value)
				if value == nil {
					delete(attempt, key)
				}
				clear(value)
			}
			wantEntries(t, buffer, attempt)
			if random.IntN(3) > 0 {
				writes = append(writes, buffer.Publish()...)
				succeeded = attempt
			}
		}
		verdict := []fence.Verdict{fence.Accepted, fence.NotApplied, fence.Unknown}[random.IntN(3)]
		_, _ = store.Commit(writes, func(changes []*kgo.Record, _ Content) (fence.Verdict, error) {
			if verdict == fence.Accepted {
				replica.replay(changes)
				committed = succeeded
			}
			return verdict, nil
		})
		store.DropUncommitted()
		wantEntries(t, &Buffer{Store: store}, committed)
		wantEntries(t, &Buffer{Store: replica}, committed)
		var want Content
		for key, value := range committed {
			want = want.with(key, entry{value: value})
		}
		if store.Content() != want || replica.Content() != want || store.budget.used != want.Bytes || store.entries.peakKeys > 2*want.Keys+1 {
			t.Fatalf("the contents are %v and %v with %d bytes and room for %d keys, want %v", store.Content(), replica.Content(), store.budget.used, store.entries.peakKeys, want)
		}
	}
}

func TestFormatOfTheSummaryIsFixed(t *testing.T) {
	content := Content{}.with("alice", entry{value: "5"}).with("bob", entry{value: "7"})
	text, _ := json.Marshal(Summary{Version: content.Format(), Content: content, Partitions: 12, Topics: 2})
	if want := `{"v":1,"keys":2,"bytes":210,"sum":"8240224428951455472","partitions":12,"topics":2}`; string(text) != want {
		t.Errorf("the summary is %s, want %s", text, want)
	}
	if content == (Content{}).with("alice", entry{value: "7"}).with("bob", entry{value: "5"}) {
		t.Error("swapped values have the same checksum")
	}
}

func TestCommitForgetsOnlyItsOwnWrites(t *testing.T) {
	store := emptyStore()
	buffer := &Buffer{Store: store}
	var published [][]Write
	for _, value := range []string{"a", "b", "a"} {
		buffer.Put([]byte("key"), []byte(value))
		published = append(published, buffer.Publish())
	}
	for _, writes := range published {
		_, err := store.Commit(writes, func([]*kgo.Record, Content) (fence.Verdict, error) { return fence.Accepted, nil })
		testutil.Must(t, err)
		wantEntries(t, buffer, map[string]string{"key": "a"})
	}
	if len(store.entries.replaced) > 0 {
		t.Errorf("%v is still uncommitted", store.entries.replaced)
	}
}

// A commit can have only the first of the published writes, and later ones are then committed or dropped.
func TestReadsAndCommitsPassUncommittedWrites(t *testing.T) {
	random := rand.New(rand.NewPCG(testutil.Seed(t, 1), 0))
	store := emptyStore()
	store.SetReadable(true)
	var read Buffer
	testutil.Must(t, store.BeginRead(t.Context(), &read))
	committed := map[string]string{}
	latest := map[string]string{}
	var published []Write
	apply := func(entries map[string]string, w Write) {
		entries[w.key] = w.value
		if w.deleted {
			delete(entries, w.key)
		}
	}
	for range 3000 {
		switch step := random.IntN(10); {
		case step == 0:
			store.DropUncommitted()
			published = nil
			latest = maps.Clone(committed)
		case step < 3:
			first := published[:random.IntN(len(published)+1)]
			published = published[len(first):]
			for _, w := range first {
				apply(committed, w)
			}
			_, err := store.Commit(first, func([]*kgo.Record, Content) (fence.Verdict, error) { return fence.Accepted, nil })
			testutil.Must(t, err)
		default:
			buffer := &Buffer{Store: store}
			value := [][]byte{nil, fmt.Append(nil, random.IntN(3))}[random.IntN(2)]
			buffer.Put(fmt.Append(nil, random.IntN(6)), value)
			published = append(published, buffer.Publish()...)
			apply(latest, published[len(published)-1])
		}
		wantEntries(t, &read, committed)
		wantEntries(t, &Buffer{Store: store}, latest)
		var want Content
		for key, value := range committed {
			want = want.with(key, entry{value: value})
		}
		if store.Content() != want {
			t.Fatalf("the content is %v, want %v", store.Content(), want)
		}
	}
}
