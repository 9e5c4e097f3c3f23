package manual

import (
	"errors"
	"testing"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

// The test is not parallel, because it deletes data that other tests use.
func TestTokensStrictlyIncrease(t *testing.T) {
	onBoth(t, lasting, func(t *testing.T, b backend) {
		resource := unique("leader")
		var last ownership.Token
		runProcess := func(when string) {
			own := b.open(t, nil)
			for range 2 {
				tenure := acquire(t, own, resource)
				if tenure.Token() <= last {
					t.Errorf("%s, token %d follows %d", when, tenure.Token(), last)
				}
				last = tenure.Token()
				testutil.Must(t, tenure.Release(patient(t)))
			}
			testutil.Must(t, own.Close(patient(t)))
		}
		runProcess("in the first process")
		runProcess("in the second process")
		b.loseData(t)
		runProcess("after the loss of data")
	})
}

// The holder never releases, so its rival can get the resource only because the cut has ended the lease.
func TestAtMostOneTenureIsHeld(t *testing.T) {
	t.Parallel()
	onBoth(t, expiring, func(t *testing.T, b backend) {
		resource := unique("leader")
		var network testutil.Dialer
		holder := b.open(t, &network)
		rival := b.open(t, nil)
		first := acquire(t, holder, resource)

		heal := network.Cut(errors.New("the test has cut the network"))
		defer heal()
		second := acquire(t, rival, resource)
		if first.State() == ownership.Held {
			t.Errorf("the tenure with token %d is still Held, although token %d was granted", first.Token(), second.Token())
		}
		if second.Token() <= first.Token() {
			t.Errorf("token %d follows %d", second.Token(), first.Token())
		}
	})
}
