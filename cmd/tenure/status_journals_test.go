package main

import (
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestStatusReportsAnEntryThatStaysPending(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c, _, db := locksOnCassandra(t)
		c.hold("web-1", "leader")
		c.want(0, "", "schema", "apply", "--journal")
		store := func(item string, id time.Time) {
			const insert = "INSERT INTO app.tenure_journal (journal, item, entry_id, fence) VALUES ('order/7', ?, ?, 1)"
			testutil.Must(t, db.Query(insert, item, id.UnixMicro()).Exec())
		}
		committed := time.Now()
		store("entry", committed)
		time.Sleep(10 * time.Second)
		c.wantHealthy()

		time.Sleep(25 * time.Second)
		c.follow(c.overview(1, "PENDING journal order/7.*\n +a committed write is not fully applied"), "next")
		store("applied", committed)
		c.wantHealthy()

		// The journal is busy, and this host's clock is an hour ahead.
		store("applied", committed.Add(-2*time.Hour))
		store("entry", committed.Add(-time.Hour))
		time.AfterFunc(time.Second, func() { store("entry", committed.Add(time.Second-time.Hour)) })
		c.wantHealthy()
	})
}
