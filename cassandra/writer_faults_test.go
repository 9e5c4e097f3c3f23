package cassandra

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// troubles are what a network or a server does to one request.
var troubles = map[string]cqlfake.Fault{
	"dropped":              {Answer: cqlfake.NoAnswer},
	"answer dropped":       {Answer: cqlfake.NoAnswer, Apply: true},
	"held":                 {AnswerDelay: 5 * time.Second},
	"late":                 {Delay: 5 * time.Second},
	"cut before":           {Answer: cqlfake.CloseConnection},
	"cut after":            {Answer: cqlfake.CloseConnection, Apply: true},
	"timeout, not applied": {Answer: cqlfake.Timeout},
	"timeout, applied":     {Answer: cqlfake.Timeout, Apply: true},
	"unavailable":          {Answer: cqlfake.Unavailable},
}

// Each caller's verdict agrees with what a read shows. The test injects each kind of fault into the requests of groups of 1, 2 and 64
// writes, half of which have operation ids. A newer owner may take over and write before, during or after the group.
func TestGroupsInTrouble(t *testing.T) {
	testutil.SkipIfShort(t)
	verdicts := map[fence.Verdict]int{}
	for name, fault := range troubles {
		for _, size := range []int{1, 2, 64} {
			for _, takeover := range []string{"never", "before", "meanwhile", "after"} {
				t.Run(fmt.Sprintf("%s/%d/%s", name, size, takeover), func(t *testing.T) {
					for nth := 1; nth <= 3; nth++ {
						// The race detector gets a sixth of them; the rest is for the runs without.
						if raceDetector && nth != 1+(len(name)+len(takeover)+size)%6 {
							continue
						}
						inShopOf(t, func(s *fixture) { s.trouble(fault, nth, size, takeover, verdicts) })
					}
				})
			}
		}
	}
	t.Logf("verdicts: %v", verdicts)
	for _, v := range []fence.Verdict{fence.Accepted, fence.Stale, fence.Unknown} {
		if verdicts[v] == 0 {
			t.Errorf("no run reached %v", v)
		}
	}
}

// inShopOf is inShop with requests that time out after a second.
func inShopOf(t *testing.T, test func(*fixture)) {
	withFixture(t, func(c *FenceConfig) { c.Table, c.Retention, c.RequestTimeout = "shop", time.Hour, time.Second }, test)
}

func (s *fixture) trouble(fault cqlfake.Fault, nth, size int, takeover string, verdicts map[fence.Verdict]int) {
	first := s.start(func() writeResult { return s.write(s.Context(), sell("first", "x")) })
	newer := s.w
	overtake := func() {
		newer = s.takeOver(2)
		for range 2 {
			s.want(s.do(newer, uniqueID(), sell("newer", "x")), fence.Accepted, nil)
		}
	}
	if takeover == "before" {
		overtake()
	}
	s.c.Heal()
	fault.Table, fault.Nth = "app.shop", nth
	s.c.Inject(fault)
	s.slow(10 * time.Millisecond)
	ctx, cancel := context.WithTimeout(s.Context(), 3*time.Second)
	defer cancel()
	got := make([]writeResult, size)
	var wg sync.WaitGroup
	for i := range size {
		wg.Go(func() {
			if i%2 == 0 {
				got[i] = s.write(ctx, sell(fmt.Sprint(i), "x"))
				return
			}
			v, err := s.w.Do(ctx, Operation{fmt.Sprint(i), []Statement{sell(fmt.Sprint(i), "x")}})
			got[i] = writeResult{v, err}
		})
	}
	if takeover == "meanwhile" {
		time.Sleep(500 * time.Millisecond)
		overtake()
	}
	wg.Wait()
	<-first
	if takeover == "after" {
		overtake()
	}
	for i, g := range got {
		if g.Verdict == fence.Unknown {
			verdicts[g.Verdict]++
			v, err := s.w.Settle(s.Context(), g.err)
			got[i] = writeResult{v, err}
		}
	}
	time.Sleep(20 * time.Second) // what is late has arrived
	s.c.Heal()
	rows := s.sold()
	for i, g := range got {
		_, there := rows[fmt.Sprint(i)]
		switch {
		case g.Verdict == fence.Unknown && i%2 == 0 && takeover != "never" && !errors.Is(g.err, ownership.ErrInvalid):
			// Alone in its group, without an id, and covered by what the newer owner wrote.
		case g.Verdict == fence.Unknown, g.Verdict == fence.NotApplied, there != (g.Verdict == fence.Accepted), (g.err == nil) != there:
			s.Errorf("request %d: write %d: %v, %v, and it is there: %v", nth, i, g.Verdict, g.err, there)
		}
		verdicts[g.Verdict]++
	}
	s.want(s.do(newer, uniqueID(), sell("last", "x")), fence.Accepted, nil)
	synctest.Wait()
	s.idle()
}
