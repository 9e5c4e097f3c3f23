package slow

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/testing/slowlink"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// BenchmarkRoundTrips prints the table by round trip of docs/performance/README.md. Each round trip applies both to the client's link
// and between the nodes. Run it with -benchtime 1x.
func BenchmarkRoundTrips(b *testing.B) {
	rows := []string{
		"| Round trip | Start | First write | Journal write | Failover | gocql: connect | First write | QUORUM write | LWT |",
		"|---|---|---|---|---|---|---|---|---|",
	}
	for _, roundTrip := range []time.Duration{0, regional, continental, 200 * time.Millisecond} {
		f := newFixture(b, roundTrip)
		link := f.newLink(slowlink.Config{RoundTrip: roundTrip})
		row := fmt.Sprintf("| %d ms |", roundTrip.Milliseconds())
		for _, d := range append(measureTenure(f, link), measurePlain(f, link)...) {
			row += " " + formatTime(d) + " |"
		}
		rows = append(rows, row)
		f.stop()
	}
	fmt.Printf("\n%s\n", strings.Join(rows, "\n"))
	b.ReportMetric(0, "ns/op")
}

// timedWrites is the number of writes of which the table has the median.
const timedWrites = 11

// measureTenure returns the times of the start, the first write, a later write and the failover. The first write includes
// Acquire and TakeOver. The failover lasts from the crash until a standby's first write.
func measureTenure(f *fixture, link *slowlink.Link) []time.Duration {
	var leader *process
	var journal *cassandra.Journal
	start := timeOf(f.t, func() (err error) {
		leader, journal, err = f.start(link)
		return err
	})

	w := newWorkload(1, 0)
	var writer *cassandra.JournalWriter
	write := func() error {
		_, err := writer.Write(f.ctx, cassandra.CQL("UPDATE account SET balance = 0 WHERE ledger = ? AND account = 0", w.name))
		return err
	}
	firstWrite := timeOf(f.t, func() error {
		tenure, err := leader.db.Acquire(f.ctx, w.name)
		if err != nil {
			return err
		}
		writer, err = journal.TakeOver(f.ctx, tenure, w.name)
		if err != nil {
			return err
		}
		return write()
	})
	laterWrite := medianTime(f.t, timedWrites, write)

	standby, standbysJournal, err := f.start(link)
	testutil.Must(f.t, err)
	standby.serve(standbysJournal, w)
	time.Sleep(5 * time.Second) // The standby joins the queue.
	leader.path.cut()
	failover := waitFor(time.Now(), 8*ttl, w.hasStarted)
	if !failover.happened {
		f.t.Fatalf("the failover took %s; the standby's last trouble was: %s", failover, standby.events.lastTrouble())
	}
	w.end()
	return []time.Duration{start, firstWrite, laterWrite, failover.took}
}

// measurePlain returns the times of CreateSession, the first write, a later write and a lightweight transaction.
func measurePlain(f *fixture, link *slowlink.Link) []time.Duration {
	var p *plainProcess
	connect := timeOf(f.t, func() (err error) {
		p, err = f.connectPlain(link)
		return err
	})
	write := func() error { return p.write(f.ctx, uniqueName("row"), 1) }
	firstWrite := timeOf(f.t, write)
	laterWrite := medianTime(f.t, timedWrites, write)
	transaction := medianTime(f.t, timedWrites, func() error {
		_, err := p.claim(f.ctx, uniqueName("row"), 1)
		return err
	})
	return []time.Duration{connect, firstWrite, laterWrite, transaction}
}

func formatTime(d time.Duration) string {
	if d < time.Second {
		return fmt.Sprintf("%d ms", d.Round(time.Millisecond).Milliseconds())
	}
	return fmt.Sprintf("%.1f s", d.Seconds())
}
