package run

import (
	"testing"
	"time"

	"github.com/tenure-go/tenure/cmd/tenure/internal/backend"
	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestOncePerWaitsUntilTheNextTick(t *testing.T) {
	env := &backend.Env{Console: &console.Console{}}
	once, err := newOncePer(env, "job", "1h", false)
	testutil.Must(t, err)
	o := runOptions{Env: env, once: once}
	deadline, _ := o.limitWait(t.Context()).Deadline()
	if late := deadline.Sub(once.tick.Add(time.Hour)); late < -time.Second || late > time.Minute {
		t.Fatalf("the wait for tick %v ends at %v", once.tick, deadline)
	}
}
