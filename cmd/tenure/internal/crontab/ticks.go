package crontab

import "time"

// horizonYears bounds the search for a tick. The rarest date is 29 February on a given weekday, which can be 40 years away.
const horizonYears = 41

// Next returns the first tick after t, which is in UTC, or zero if there is none.
func (e expression) Next(t time.Time) time.Time {
	if e.minutes == 0 || e.hours == 0 {
		return time.Time{}
	}
	const wholeDay = 24 * time.Hour
	first := t.Truncate(time.Minute).Add(time.Minute)
	horizon := t.AddDate(horizonYears, 0, 0)
	for date := first.Truncate(wholeDay); date.Before(horizon); date = date.Add(wholeDay) {
		if !e.hasDate(date) {
			continue
		}
		for m := int(max(0, first.Sub(date)) / time.Minute); m < 24*60; m++ {
			if e.hours.has(m/60) && e.minutes.has(m%60) {
				return date.Add(time.Duration(m) * time.Minute)
			}
		}
	}
	return time.Time{}
}

func (e expression) hasDate(date time.Time) bool {
	_, month, day := date.Date()
	if !e.months.has(int(month)) {
		return false
	}
	if e.bothDays {
		return e.days.has(day) && e.weekdays.has(int(date.Weekday()))
	}
	return e.days.has(day) || e.weekdays.has(int(date.Weekday()))
}

// byClock has a tick whenever the clocks of a zone match the expression: never at a skipped time, and twice at a repeated one.
type byClock struct {
	times expression
	zone  *time.Location
}

// Next searches one period with a constant offset after another.
func (c byClock) Next(t time.Time) time.Time {
	horizon := t.AddDate(horizonYears, 0, 0)
	for from := t.Add(time.Nanosecond).In(c.zone); from.Before(horizon); {
		_, seconds := from.Zone()
		offset := time.Duration(seconds) * time.Second
		local := c.times.Next(from.Add(offset - time.Nanosecond).UTC())
		if local.IsZero() {
			break
		}
		tick := local.Add(-offset).In(c.zone)
		_, end := from.ZoneBounds()
		if !end.IsZero() && !end.After(from) { // On the last day of a leap year, ZoneBounds can return the start of that day.
			end = end.Add(24 * time.Hour)
		}
		if end.IsZero() || tick.Before(end) {
			return tick
		}
		from = end
	}
	return time.Time{}
}
