package txn

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestWaiterForASharedRequestLearnsTheBrokersError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		request := newSharedRequest()
		sender, stopSender := context.WithCancel(t.Context())
		defer stopSender()
		go request.do(sender, func() (bool, error) { return true, kerr.BrokerNotAvailable })
		synctest.Wait()

		sent := 0
		succeed := func() (bool, error) {
			sent++
			return false, nil
		}
		waiter, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err := request.do(waiter, succeed)
		if !errors.Is(err, context.DeadlineExceeded) || !errors.Is(err, kerr.BrokerNotAvailable) {
			t.Errorf("the waiter got %v, want its deadline and the broker's error", err)
		}

		stopSender()
		testutil.Must(t, request.do(t.Context(), succeed))
		testutil.Must(t, request.do(t.Context(), succeed))
		if sent != 1 {
			t.Errorf("later callers sent %d requests, want 1", sent)
		}
	})
}
