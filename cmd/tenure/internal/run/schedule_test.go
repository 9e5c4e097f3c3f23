package run

import (
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/scheduling/jobs"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestTickOfACommand(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	testutil.Must(t, err)
	// In 2026, Berlin skips 02:00 to 03:00 on 29 March and repeats that hour on 25 October.
	for _, c := range []struct{ schedule, started, want string }{
		{"24h", "2026-01-10T03:00:01+01:00", "2026-01-10T00:00:00Z"},
		{"@every 1h", "2026-01-10T03:40:00+01:00", "2026-01-10T02:00:00Z"},
		{"0 3 * * *", "2026-01-10T03:00:00+01:00", "2026-01-10T02:00:00Z"},
		{" 0 3 * * * ", "2026-01-10T03:00:04+01:00", "2026-01-10T02:00:00Z"},
		{"0 3 * * *", "2026-01-10T02:59:55+01:00", "2026-01-10T02:00:00Z"},
		{"0 3 * * *", "2026-01-10T02:59:54+01:00", "2026-01-09T02:00:00Z"},
		{"4s", "2026-01-10T03:00:01Z", "2026-01-10T03:00:00Z"},
		{"4s", "2026-01-10T03:00:03Z", "2026-01-10T03:00:04Z"},
		{"@daily", "2026-01-10T12:00:00+01:00", "2026-01-09T23:00:00Z"},
		{"*/10 3 * * *", "2026-01-10T12:00:00+01:00", "2026-01-10T02:50:00Z"},
		{"CRON_TZ=UTC 0 3 * * *", "2026-01-10T12:00:00+01:00", "2026-01-10T03:00:00Z"},
		{"CRON_TZ=Asia/Kolkata 0 * * * *", "2026-01-10T12:00:00Z", "2026-01-10T11:30:00Z"},
		{"0 0 29 2 *", "2028-02-28T12:00:00Z", "2024-02-28T23:00:00Z"},
		// 13 January is a Tuesday.
		{"0 3 * * 7", "2026-01-13T12:00:00Z", "2026-01-11T02:00:00Z"},
		{"0 3 * * 3,FRI-SUN", "2026-01-13T12:00:00Z", "2026-01-11T02:00:00Z"},
		{"0 3 * * 1-7", "2026-01-13T12:00:00Z", "2026-01-13T02:00:00Z"},
		{"0 3 * * 1-7/2", "2026-01-12T00:00:00Z", "2026-01-11T02:00:00Z"},
		{"0 3 13 * 1", "2026-01-13T12:00:00Z", "2026-01-13T02:00:00Z"},
		{"0 3 */2 * 1", "2026-01-13T12:00:00Z", "2026-01-05T02:00:00Z"},
		// cron starts a job at a fixed time once on each of these days, and any other job by the clock.
		{"30 2 * * *", "2026-03-29T03:00:01+02:00", "2026-03-29T01:00:00Z"},
		{"30 2 * * *", "2026-10-25T02:30:01+01:00", "2026-10-25T00:30:00Z"},
		{"30 * * * *", "2026-10-25T02:30:01+01:00", "2026-10-25T01:30:00Z"},
		{"@hourly", "2026-10-25T02:00:01+01:00", "2026-10-25T01:00:00Z"},
	} {
		ticks, err := parseSchedule(c.schedule, berlin)
		testutil.Must(t, err)
		started, err := time.Parse(time.RFC3339, c.started)
		testutil.Must(t, err)
		tick, err := jobs.Job{Next: ticks.Next}.TickOf(started)
		if err != nil || jobs.Format(tick) != c.want {
			t.Errorf("%q, started at %s: tick %s (%v), want %s", c.schedule, c.started, jobs.Format(tick), err, c.want)
		}
	}
}
