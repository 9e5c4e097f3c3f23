package leased_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/memory"
	"github.com/tenure-go/tenure/ownership/shard"
)

// The shard crashes every member but the first, before a request in the background can reach the store.
func TestShardThatCrashesAtOnceIsFoundAndStaysHeldBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memory.NewStore(memory.StoreOptions{})
		var starts atomic.Int64
		crashed := make(chan struct{}, 1)
		join := func(name string) *shard.Member {
			client := store.Client(name)
			client.Inject(memory.Fault{Times: -1, Mode: memory.Slow, Delay: time.Millisecond})
			backend, err := memory.Shards(client, name)
			testutil.Must(t, err)
			m, err := shard.Join(t.Context(), backend, shard.Config{Name: "set", Size: 1}, func(context.Context, int, *ownership.Tenure) error {
				if starts.Add(1) > 1 {
					client.Cut()
					crashed <- struct{}{}
				}
				return nil
			})
			testutil.Must(t, err)
			t.Cleanup(func() { _ = m.Close(context.Background()) })
			return m
		}
		crashesSoon := func() bool {
			select {
			case <-crashed:
				return true
			case <-time.After(time.Minute):
				return false
			}
		}

		first := join("first")
		time.Sleep(time.Second)
		owner := join("receiver")
		testutil.Must(t, first.Drain(t.Context()))
		for crashes := 1; crashesSoon(); crashes++ {
			if crashes > 7 {
				t.Fatal("the shard is not held back after seven crashes")
			}
			_ = owner.Close(ctxutil.Cancelled)
			owner = join(fmt.Sprint("successor-", crashes))
		}

		last := join("last")
		time.Sleep(2 * time.Minute) // A member on probation takes no part in a planned move.
		testutil.Must(t, owner.Drain(t.Context()))
		if crashesSoon() {
			t.Error("the move has ended the quarantine")
		}
		if status := last.Statuses()[0]; status.Owner.Name != "last" {
			t.Errorf("the shard has not moved: %+v", status)
		}
	})
}
