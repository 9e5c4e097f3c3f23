package cassandra

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/slowlink"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

// The count is that of a whole WithLock. The fake's tables always count as new, which costs one round trip.
func TestFirstJournalWriteTakesFewRoundTrips(t *testing.T) {
	testutil.SkipIfShort(t)
	const roundTrip, want = 80 * time.Millisecond, 25
	for _, c := range []struct {
		name       string
		statements int
		usedBefore bool
	}{
		{"one statement", 1, false},
		{"twelve statements on three tables", 12, false},
		{"a name that another process has used", 12, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			withJournal(t, func(s journalFixture) {
				execute(s.T, s.session, "CREATE TABLE app.c (k text PRIMARY KEY, v int)")
				tables := []string{"a", "b", "c"}
				var stmts []Statement
				for i := range c.statements {
					stmts = append(stmts, CQL(fmt.Sprintf("UPDATE %s SET v = %d WHERE k = ?", tables[i%3], i), "k"))
				}
				firstWrite := func(name string) int {
					cluster, _ := s.behindLink(slowlink.Config{RoundTrip: roundTrip})
					db := openClient(s.T, cluster, testConfig())
					j, err := db.Journal(s.Context(), tables...)
					testutil.Must(s, err)
					began := time.Now()
					_, err = ownership.WithLock(s.Context(), db, name, 0, func(ctx context.Context, held *ownership.Tenure) error {
						w, err := j.TakeOver(ctx, held, name)
						if err == nil {
							_, err = w.Write(ctx, stmts...)
						}
						return err
					})
					testutil.Must(s, err)
					return int(time.Since(began) / roundTrip)
				}

				if c.usedBefore {
					firstWrite("order/1")
				}
				got := firstWrite("order/1")
				testutil.Figure(s, "the first write takes %d round trips", got)
				if got > want {
					s.Errorf("the first write took %d round trips, want at most %d", got, want)
				}
			})
		})
	}
}
