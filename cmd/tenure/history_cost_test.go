package main

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// A journal without an entry has one row, so the rows of others are split between two pages.
func TestJournalsAreReadInPages(t *testing.T) {
	const finished = 600
	testutil.Bubble(t, func(t *testing.T) {
		c, fake, db := locksOnCassandra(t)
		c.hold("web-1", "leader")
		c.want(0, "", "schema", "apply", "--journal")
		store := func(journal, item string, id int64) {
			const insert = "INSERT INTO app.tenure_journal (journal, item, entry_id, checkpoint, fence) VALUES (?, ?, ?, ?, 7)"
			testutil.Must(t, db.Query(insert, journal, item, id, item+" of "+journal).Exec())
		}
		id := time.Now().Add(-time.Hour).UnixMicro()
		for i := range finished {
			name := fmt.Sprint("order/", i)
			store(name, "applied", id)
			store(name, "entry", id)
			if i%50 == 0 {
				store(name, "op/1", 0)
				testutil.Must(t, db.Query("INSERT INTO app.tenure_journal (journal, fence) VALUES (?, 7)", fmt.Sprint("empty/", i)).Exec())
			}
		}
		var requests atomic.Int32
		fake.Inject(cqlfake.Fault{Table: cqlname.JournalTable, If: func(cqlfake.Request) bool { return requests.Add(1) < 0 }})
		for _, command := range []string{"status", "status journal", "doctor"} {
			requests.Store(0)
			c.want(0, "", strings.Fields(command)...)
			if n := requests.Load(); n == 0 || n > 10 {
				t.Errorf("%s sent %d requests for %d journals", command, n, finished)
			}
		}

		store("unfinished", "entry", id)
		store("unfinished", "op/1", 0)
		store("blocked", "entry", id)
		testutil.Must(t, db.Query("INSERT INTO app.tenure_journal (journal, item, entry_id, entry) VALUES ('blocked', 'refused', ?, ?)", id, []byte("no table")).Exec())
		c.overview(1, "(?s)BLOCKED journal blocked.*PENDING journal unfinished.*Problems: 2. Unknown: 0")
		all := c.want(0, "", "status", "journal", "--json")
		var names []string
		for _, match := range regexp.MustCompile(`"journal":"(.*?)"`).FindAllStringSubmatch(all, -1) {
			names = append(names, match[1])
		}
		if want := finished + finished/50 + 2; len(names) != want {
			t.Fatalf("%d journals are listed, want %d", len(names), want)
		}
		if each := c.want(0, "", append([]string{"status", "journal", "--json"}, names...)...); all != each {
			t.Errorf("the scan differs from the reads by name:\n%.1000s\n%.1000s", all, each)
		}
	})
}

// Each page is quick enough, but all of them together take longer than the default time limit.
func TestScansOutlastTheDefaultTimeLimit(t *testing.T) {
	testutil.SkipIfShort(t)
	const leaders, pages, pageTime = 8, 12, 1500 * time.Millisecond
	testutil.Bubble(t, func(t *testing.T) {
		c, fake, db := locksOnCassandra(t)
		c.want(0, "", "schema", "apply", "--journal")
		for i := range leaders {
			c.hold("web-1", fmt.Sprint("leader-", i))
		}
		for i := range pages * 1000 {
			const release = "INSERT INTO app.tenure_ownership (bucket, resource, fence, held, owner, session, attempt) VALUES (?, ?, 1, 0, '', ?, ?)"
			name := fmt.Sprint("order/", i)
			testutil.Must(t, db.Query(release, name, name, [16]byte{}, [16]byte{}).Exec())
			if i < pages*500 {
				testutil.Must(t, db.Query("INSERT INTO app.tenure_journal (journal, fence) VALUES (?, 1)", name).Exec())
			}
		}
		scans := regexp.MustCompile(`tenure_ownership ?$|PER PARTITION`)
		fake.Inject(cqlfake.Fault{Statement: scans, Times: -1, Delay: pageTime})
		began := time.Now()
		out := c.overview(0, "No problems found")
		if took := time.Since(began); took < console.DefaultTimeout || strings.Count(out, "leader-") != leaders || strings.Contains(out, "search") {
			t.Errorf("after %v:\n%s", took, out)
		}
		c.overview(3, "raise --timeout", "--timeout=15s")
		time.Sleep(pageTime) // The delayed requests end.
	})
}

func TestScanEndsWhenItsPagesStop(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		began := time.Now()
		err := new(console.Console).ScanLimit(t.Context(), time.Minute).Run(func(ctx context.Context, progress func()) error {
			time.Sleep(50 * time.Second)
			progress()
			<-ctx.Done()
			return ctx.Err()
		})
		if took := time.Since(began); took != 110*time.Second || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the scan ended after %v with %v", took, err)
		}
	})
}
