package wake

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnceLetsVirtualTimePassWhileCallersWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var once Once
		var callers sync.WaitGroup
		finished := 0
		for range 3 {
			callers.Go(func() {
				once.Do(func() {
					time.Sleep(time.Hour)
					finished++
				})
				if finished != 1 {
					t.Errorf("Do has returned after %d calls of the function; want 1", finished)
				}
			})
		}
		callers.Wait()
	})
}
