package runlock

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

func TestJointTenureEndsWithAnyPart(t *testing.T) {
	for lost := range 2 {
		synctest.Test(t, func(t *testing.T) {
			var parts [2]*ownership.Driver
			renew := func(i int, d time.Duration) { parts[i].Confirm(parts[i].Now().Add(d), parts[i].Now().Add(time.Hour)) }
			for i := range parts {
				parts[i] = ownership.NewDriver(ownership.DriverConfig{Resource: "job", Token: ownership.Token(7 + i)})
				renew(i, time.Minute)
			}
			joint := newJointTenure(parts[0].Tenure(), parts[1].Tenure())
			go joint.follow(t.Context())
			both := joint.driver.Tenure()

			renew(lost, 2*time.Minute)
			renew(1-lost, 3*time.Minute)
			time.Sleep(time.Second)
			if !both.Deadline().Equal(parts[lost].Tenure().Deadline()) || both.Token() != 7 {
				t.Errorf("deadline %v and token %d, want %v and 7", both.Deadline(), both.Token(), parts[lost].Tenure().Deadline())
			}

			parts[lost].Doubt(errors.New("no answer"))
			time.Sleep(time.Second)
			if both.State() != ownership.Suspect {
				t.Errorf("the state is %v while part %d is suspect", both.State(), lost)
			}
			parts[lost].Lose(ownership.ErrRefused)
			time.Sleep(time.Second)
			if !errors.Is(both.Err(), ownership.ErrRefused) {
				t.Errorf("after the loss of part %d: %v", lost, both.Err())
			}

			other := parts[1-lost].Tenure()
			testutil.Must(t, other.Ensure(0)) // The command may still be stopping.
			testutil.Must(t, both.Release(t.Context()))
			if other.State() != ownership.Released {
				t.Errorf("the other part is %v after the release", other.State())
			}
		})
	}
}
