package claimlog

import (
	"context"
	"errors"
	"runtime/pprof"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

// kgo holds a mutex during InitProducerID, and its method ProducerID starts a goroutine that waits for that mutex. Such a wait
// stops virtual time, so this test uses real time.
func TestCancelledAppendDoesNotWaitForTheProducerID(t *testing.T) {
	for _, cause := range []error{ownership.ErrClosed, ErrLogInvalid} {
		t.Run(cause.Error(), func(t *testing.T) {
			c, opts := claimsTopic(t)
			openTestLog(t, 0, opts) // Only the first process appends while it opens the log.
			l := openTestLog(t, 0, opts)
			ctx, cancel := context.WithCancelCause(testContext(t))
			defer cancel(nil)
			c.ControlKey(kmsg.InitProducerID.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
				cancel(cause)
				c.KeepControl()
				return nil, nil, true // The broker never answers.
			})

			err := l.produce(ctx, []*kgo.Record{{Topic: l.topic, Key: []byte("key")}})
			if !errors.Is(err, cause) {
				t.Errorf("the append returned %v, want %v", err, cause)
			}
			var stacks strings.Builder
			testutil.Must(t, pprof.Lookup("goroutine").WriteTo(&stacks, 2))
			if strings.Contains(stacks.String(), "kgo.(*Client).ProducerID") {
				t.Error("a goroutine still waits in ProducerID")
			}
		})
	}
}
