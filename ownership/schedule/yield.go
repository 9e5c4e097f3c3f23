package schedule

import (
	"time"

	"github.com/tenure-go/tenure/internal/scheduling/jobs"
)

// maxYield is how long a replica lets the others go first.
const maxYield = 5 * time.Second

// yield delays a replica that may be sick, so that a healthy one gets the job. A replica yields, until it completes a run:
//
//   - after its attempt has failed, has lost its tenure, or could not reach its database;
//   - if it started during an attempt that never ended, because it may be that attempt's process, restarted.
type yield struct {
	since time.Time // When the delay last began; zero if the replica does not yield.

	seenRecord bool
	crashes    int64    // Of the last record.
	joined     jobs.Run // The attempt that was running in the first record, until it ends.
}

func (y *yield) active() bool { return !y.since.IsZero() }

// delay returns how much later than the others this replica starts.
func (y *yield) delay(period time.Duration) time.Duration {
	if !y.active() {
		return 0
	}
	return min(maxYield, period/2)
}

// observe takes each record that the replica reads.
func (y *yield) observe(record jobs.Record, now time.Time) {
	if !y.seenRecord && record.Run.Result == jobs.Running {
		y.joined = record.Run
		y.since = now // It may be the process that has crashed.
	}
	y.seenRecord = true
	crashed := record.Crashes != y.crashes
	y.crashes = record.Crashes
	if crashed { // The attempt after a crash is due from now.
		y.restart(now)
	}
	continues := record.Run.Result == jobs.Running && record.Run.Token == y.joined.Token
	if y.joined.Result != jobs.Running || continues {
		return
	}
	y.joined = jobs.Run{}
	if !crashed {
		y.since = time.Time{}
	}
}

// restart begins the delay again, after the replica has waited for another one's run.
func (y *yield) restart(now time.Time) {
	if y.active() {
		y.since = now
	}
}
