//go:build !race

package lease_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership/lease"
	"github.com/tenure-go/tenure/ownership/memory"
)

// What is kept of resources that nobody uses any more is bounded.
func TestMemoryOfManyNames(t *testing.T) {
	testutil.SkipIfShort(t)
	for name, opts := range stores {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				own, err := memory.New("p", func(c *lease.Config) { c.Store = heapless{memory.NewStore(opts)} })
				if err != nil {
					t.Fatal(err)
				}
				ctx := context.Background()
				use := func(from, to int) {
					for i := from; i < to; i += 250 {
						tenures, err := own.TryAcquireMany(ctx, numbered(fmt.Sprintf("r%d", i), 250))
						if err != nil {
							t.Fatal(err)
						}
						for _, tenure := range tenures {
							_ = tenure.Release(ctx)
						}
					}
					time.Sleep(time.Minute) // The runtime can keep a stopped timer, and what it refers to, until it is due.
				}
				use(0, 12_000)
				before := heap()
				use(12_000, 24_000)
				grown := int64(heap() - before)
				if t.Logf("%d KiB", grown>>10); grown > 256<<10 {
					t.Errorf("12,000 further names took %d KiB for good", grown>>10)
				}
				if err := own.Close(ctx); err != nil {
					t.Error(err)
				}
			})
		})
	}
}
