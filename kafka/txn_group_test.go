package kafka

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/ownership/fence"
)

// The last caller leaves, and with it what the sender does ends. Who comes in that very
// moment is not told of the other's context, and waits for the next round.
func TestNobodyHearsOfAnothersContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTxnStage(t, FenceConfig{})
		w, _ := s.writer(1)
		c, err := w.newCall(t.Context(), text("a"), nil, topicAge)
		if err != nil {
			t.Fatal(err)
		}
		w.queue = []*txnCall{c}
		for name, until := range map[string]time.Time{"at once": {}, "after a linger": time.Now().Add(time.Second)} {
			w.until, w.want = until, 2
			ended, cancel := context.WithCancel(t.Context())
			cancel()
			if got := w.gather(ended); len(got) != 0 || len(w.queue) != 1 {
				t.Errorf("%s: %d calls go under a context that has ended, %d wait", name, len(got), len(w.queue))
			}
		}
		w.until = time.Time{}
		if got := w.gather(t.Context()); len(got) != 1 {
			t.Errorf("%d calls in the next round", len(got))
		}
	})
}

// The outcome of a transaction stays unknown, and its caller has left. The sender asks for it
// as long as somebody waits, in the queue or for room in it, and not for nobody.
func TestSenderEndsWithItsCallers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTxnStage(t, FenceConfig{})
		w, _ := s.writer(1)
		s.net.next(kmsg.EndTxn, slices.Repeat([]loss{loseRequest}, 10_000)...)
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		if v, err := w.Write(ctx, text("late")...); v != fence.Unknown {
			t.Error(v, err)
		}
		small, large := []string{"x"}, slices.Repeat([]string{strings.Repeat("x", 900_000)}, 10)
		for i := range 10 {
			waiting := [][][]string{{small}, {large, small}}[i%2] // in the queue, and for room
			ctx, cancel := context.WithCancel(t.Context())
			var all sync.WaitGroup
			for _, records := range waiting {
				all.Go(func() {
					if v, err := w.Write(ctx, text(records...)...); v != fence.NotApplied || !errors.Is(err, context.Canceled) {
						t.Error(v, err)
					}
				})
				synctest.Wait()
			}
			cancel()
			all.Wait()
			synctest.Wait()
			w.mu.Lock()
			sending := w.sending
			w.mu.Unlock()
			if sending {
				t.Fatal("the sender goes on, for nobody")
			}
		}
		s.net.next(kmsg.EndTxn)
	})
}
