package state

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/changelog"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership/fence"
)

var keyA = []byte("a")

// commitSlowly sets keyA, and gets its verdict after a second.
func commitSlowly(s *Store, value string, verdict fence.Verdict) {
	_, _ = s.Commit([]Write{newWrite(keyA, []byte(value))}, func([]*kgo.Record, Content) (fence.Verdict, error) {
		time.Sleep(time.Second)
		return verdict, nil
	})
}

func TestReadWaitsForTheOutcomeOfACommit(t *testing.T) {
	for verdict, want := range map[fence.Verdict]string{fence.Accepted: "new", fence.NotApplied: "old", fence.Unknown: "", fence.Stale: ""} {
		synctest.Test(t, func(t *testing.T) {
			s := emptyStore()
			s.SetReadable(true)
			commitSlowly(s, "old", fence.Accepted)
			go commitSlowly(s, "new", verdict)
			synctest.Wait()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			var b Buffer
			if err := s.BeginRead(ctx, &b); string(b.Get(keyA)) != want || errors.Is(err, errUnreadable) != (want == "") {
				t.Errorf("%v: the read has %q, %v", verdict, b.Get(keyA), err)
			}
			<-ctx.Done()
		})
	}
}

func TestRunningReadIgnoresARestoreAndAClear(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := emptyStore()
		s.SetReadable(true)
		commitSlowly(s, "old", fence.Accepted)
		var b Buffer
		testutil.Must(t, s.BeginRead(t.Context(), &b))
		testutil.Must(t, s.Restore(t.Context(), Changelog{
			Commit: func(barrier *kgo.Record) error {
				barrier.Offset = 2
				return nil
			},
			Read: func(_ context.Context, _ txnclient.TopicPartition, _, end int64, apply changelog.Apply) error {
				if s.tryRead(new(Buffer)) == nil {
					t.Error("a read begins during the restore")
				}
				return apply([]*kgo.Record{{Key: keyA}}, end)
			},
			Progress: func(int64, int64) {},
		}, Content{}))
		s.Clear()
		wantEntries(t, &b, map[string]string{"a": "old"})
	})
}
