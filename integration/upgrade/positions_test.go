//go:build linux

package upgrade_test

import (
	"fmt"
	"slices"
	"strings"
	"syscall"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// checkReplay lets each binary replay the journal entry that the one before it committed and did not apply.
func (d *deployment) checkReplay(binaries ...string) {
	for i, binary := range binaries {
		var entry int
		testutil.Await(d, patience, func() error { // a commit that times out is applied, and the command fails
			out, err := d.command(binary, "crash").Output()
			if err == nil {
				_, err = fmt.Sscan(string(out), &entry)
			}
			return err
		})
		rows, err := d.db.Query("SELECT total, tags FROM " + d.name + ".journal_totals WHERE name = 'crash'").Iter().SliceMap()
		testutil.Must(d, err)
		want := "[]"
		if entry > 1 {
			want = fmt.Sprintf("[map[tags:map[entry:%d] total:%[1]d]]", entry-1)
		}
		if got := fmt.Sprint(rows); got != want || entry <= i {
			d.Errorf("after run %d committed entry %d the table has %s, want %s", i+1, entry, got, want)
		}
	}
}

// storeBlock lets a binary store a block on partition 0, and returns the stored offset. The log then grows past that
// offset, so only the block can stop the next process.
func (d *deployment) storeBlock(binary string) int64 {
	beyond := d.logEnd() + 20
	d.moveOffsets(beyond)
	p := d.launch(binary)
	d.awaitBlocked(p)
	testutil.Await(d, patience, func() error {
		if d.logEnd() > beyond+20 {
			return nil
		}
		d.send()
		return fmt.Errorf("the log has not grown past offset %d", beyond)
	})
	p.End(syscall.SIGTERM)
	return beyond
}

func (d *deployment) checkOffsets(want int64) {
	for sink, offset := range d.offsets() {
		if offset != want {
			d.Errorf("the %s sink has moved from offset %d to %d", sink, want, offset)
		}
	}
}

func (d *deployment) logEnd() int64 {
	ends, err := kadm.NewClient(d.producer).ListEndOffsets(d.Context(), d.name+"-out")
	testutil.Must(d, err)
	testutil.Must(d, ends.Error())
	return ends[d.name+"-out"][0].Offset
}

// The rows with the positions of partition 0.
const (
	keyedRow   = " WHERE target = 'totals' AND topic = 'NAME-out' AND part = 0"
	journalRow = " WHERE journal = 'NAME-journal/NAME-out/0' AND item = 'entry'"
	sqlRow     = " WHERE name = 'NAME-sql/NAME-out/0'"
)

func (d *deployment) named(text string) string { return strings.ReplaceAll(text, "NAME", d.name) }

func (d *deployment) journalCheckpoint() (text string) {
	testutil.Must(d, d.db.Query(d.named("SELECT checkpoint FROM NAME.tenure_journal"+journalRow)).Scan(&text))
	return text
}

func (d *deployment) offsets() map[string]int64 {
	var keyed, journal, sql int64
	testutil.Must(d, d.db.Query(d.named("SELECT source_offset FROM NAME.tenure_offset"+keyedRow)).Scan(&keyed))
	_, err := fmt.Sscanf(d.journalCheckpoint(), "sink/1 offset %d", &journal)
	testutil.Must(d, err)
	testutil.Must(d, d.sql.QueryRow(d.named("SELECT convert_from(checkpoint, 'UTF8')::json->>'next' FROM tenure_fence"+sqlRow)).Scan(&sql))
	return map[string]int64{"keyed": keyed, "journal": journal, "sql": sql}
}

func (d *deployment) moveOffsets(to int64) {
	testutil.Must(d, d.db.Query(d.named("UPDATE NAME.tenure_offset SET source_offset = ?"+keyedRow+" IF source_offset >= 0"), to).Exec())
	_, source, _ := strings.Cut(d.journalCheckpoint(), " of ")
	testutil.Must(d, d.db.Query(d.named("UPDATE NAME.tenure_journal SET checkpoint = ?"+journalRow+" IF EXISTS"), fmt.Sprint("sink/1 offset ", to, " of ", source)).Exec())
	_, err := d.sql.Exec(d.named("UPDATE tenure_fence SET checkpoint = convert_to(jsonb_set(convert_from(checkpoint, 'UTF8')::jsonb, '{next}', $1)::text, 'UTF8')"+sqlRow), fmt.Sprint(to))
	testutil.Must(d, err)
}

// awaitBlocked waits until each sink of a process has logged the block of storeBlock.
func (d *deployment) awaitBlocked(p *process) {
	const text = "before the stored offset"
	for sink := range d.offsets() {
		testutil.Await(d, patience, func() error {
			matches := func(line string) bool { return strings.Contains(line, "job="+sink) && strings.Contains(line, text) }
			if !slices.ContainsFunc(p.logLines(), matches) {
				return fmt.Errorf("the %s sink of %s has not logged %q", sink, p.binary, text)
			}
			return nil
		})
	}
}
