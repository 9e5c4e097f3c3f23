package schedule

import "time"

// Schedule gives the ticks of a job. The schedules of github.com/robfig/cron implement it.
type Schedule interface {
	// Next returns the first tick after t, or the zero Time if there is none. t is always in UTC, so a cron expression
	// without a time zone has the same ticks on every host. The result must depend only on t.
	Next(t time.Time) time.Time
}

// MinPeriod is the shortest period that [Every] accepts.
const MinPeriod = 100 * time.Millisecond

// Every returns a schedule with a tick at each multiple of period, as [time.Time.Truncate] counts them. A period that
// divides a day has a tick at midnight UTC, and a week starts on Monday. Daylight-saving changes have no effect on it.
func Every(period time.Duration) Schedule { return every(period) }

type every time.Duration

func (e every) Next(t time.Time) time.Time {
	period := time.Duration(e)
	return t.Truncate(period).Add(period)
}

// WallClock reads the ticks of a schedule without a time zone as local times in location. Use it for a job at a fixed
// time of day, which then has one tick on every day:
//
//   - A time that a daylight-saving change skips has its tick at the change.
//   - A time that occurs twice has its tick the first time.
//
// So a schedule that ticks every minute pauses during the repeated hour. Use such a schedule without WallClock, and with CRON_TZ if
// it needs a zone. A daily expression with CRON_TZ has no tick when its time is skipped, and two when it repeats. Do not combine
// CRON_TZ with WallClock.
func WallClock(location *time.Location, times Schedule) Schedule {
	return wallClock{location: location, times: times}
}

type wallClock struct {
	location *time.Location
	times    Schedule
}

func (w wallClock) Next(t time.Time) time.Time {
	// A local time is represented by the UTC time with the same digits.
	local := t.Add(w.offsetAt(t)).UTC()
	for {
		next := w.times.Next(local)
		if next.IsZero() {
			return next
		}
		if !next.After(local) {
			return t // Run reports this as an error.
		}
		if tick := w.firstInstant(next); tick.After(t) {
			return tick
		}
		local = next.UTC() // t is in the repeated hour.
	}
}

func (w wallClock) offsetAt(t time.Time) time.Duration {
	_, seconds := t.In(w.location).Zone()
	return time.Duration(seconds) * time.Second
}

// firstInstant returns when the clocks first show the local time, or a later one.
func (w wallClock) firstInstant(local time.Time) time.Time {
	const day = 24 * time.Hour // It exceeds every offset.
	oldOffset := w.offsetAt(local.Add(-day))
	newOffset := w.offsetAt(local.Add(day))
	for _, offset := range []time.Duration{oldOffset, newOffset} {
		if instant := local.Add(-offset); w.offsetAt(instant) == offset {
			return instant.In(w.location)
		}
	}
	change, _ := local.Add(-oldOffset).In(w.location).ZoneBounds()
	return change
}
