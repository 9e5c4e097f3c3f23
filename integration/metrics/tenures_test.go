package metrics_test

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/ownership"
)

const minNamedAge = 10 * time.Second

// hold makes a tenure that is Held for the given time, and then Suspect for a minute.
func (r recorder) hold(resource string, lease time.Duration) *ownership.Driver {
	d := ownership.NewDriver(ownership.DriverConfig{Resource: resource, Hooks: ownership.Hooks{r.Hook}})
	d.Confirm(d.Now().Add(lease), d.Now().Add(lease+time.Minute))
	return d
}

func TestMarginFallsWithoutRenewals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRecorder(t)
		r.want("lease.margin{}", absent)
		r.hold("long", 20*time.Second)
		short := r.hold("short", 10*time.Second)
		time.Sleep(2500 * time.Millisecond)
		r.want("lease.margin{}", 7500)
		short.Doubt(errors.New("no answer"))
		r.want("lease.margin{}", 0)
		short.End(ownership.ErrReleased)
		r.want("lease.margin{}", 17500)
		time.Sleep(time.Minute)
		r.want("lease.margin{}", 0)
		time.Sleep(time.Minute)
		r.want("lease.margin{}", absent)
	})
}

func TestOwnedSumsShardsAndPartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRecorder(t)
		for _, resource := range []string{"orders/0", "orders/1", "jobs/daily", "7", "/7"} {
			r.hold(resource, time.Minute)
		}
		time.Sleep(minNamedAge)
		r.hold("orders/2", time.Minute)
		for name, n := range map[string]int64{"orders": 3, "jobs/daily": 1, "7": 1, "/7": 1, "other": absent} {
			r.want("owned{name="+name+"}", n)
		}
		time.Sleep(time.Minute)
		r.want("owned{name=orders}", absent) // They are Suspect.
	})
}

func TestBriefLocksUseNoNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRecorder(t)
		for i := range 200 {
			lock := r.hold(fmt.Sprint("order-", i), time.Minute)
			time.Sleep(time.Second)
			r.want("owned{name=other}", 1)
			lock.End(ownership.ErrReleased)
		}
		r.hold("leader", time.Minute)
		time.Sleep(minNamedAge)
		r.want("owned{name=leader}", 1)
	})
}

func TestFreedNamesGoToTheOldestTenures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRecorder(t)
		for i := range 150 {
			r.hold(fmt.Sprint("early-", i), time.Minute)
		}
		time.Sleep(minNamedAge)
		r.want("owned{name=other}", 50)
		r.hold("leader", time.Hour)
		time.Sleep(5 * time.Minute)
		r.want("owned{name=leader}", absent)
		for i := range 1000 {
			r.hold(fmt.Sprint("late-", i), time.Hour)
		}
		time.Sleep(6 * time.Minute)
		r.want("owned{name=leader}", 1)
		r.want("owned{name=other}", 901)
	})
}
