package kafka

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/internal/base/access"
)

// "tenure run --no-wait" gives its answer when it has joined.
func TestNoProbationForASingleSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.cfg.Topics = nil
		w.cfg.Slots = 1
		if err := CreateSlotsTopic(w.Ctx(), w.cfg, w.Opts(w.Dial)...); err != nil {
			t.Fatal(err)
		}
		w.start("holder").acquire("job")
		crashed := w.start("standby")
		time.Sleep(20 * time.Second)
		crashed.Link.Cut()
		time.Sleep(20 * time.Second)
		restarted := w.start("standby")
		time.Sleep(10 * time.Second)
		if access.Of(restarted).MemberID() == "" {
			t.Error("the restarted process has not joined")
		}
	})
}
