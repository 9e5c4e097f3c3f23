// Package crontab reads the time fields of a crontab line as Debian's cron does, and finds their ticks.
//
// It exists because a line must keep its ticks when it moves to "tenure run", and libraries such as github.com/robfig/cron refuse
// some fields or read them differently. That library still reads the fields that only it accepts, such as "?" and "5/15".
package crontab

import (
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode"

	"github.com/tenure-go/tenure/ownership/schedule"
)

// expression is a schedule without a time zone.
type expression struct {
	minutes, hours, days, months, weekdays set
	// bothDays says that a date must match days and weekdays. Otherwise one of them is enough.
	bothDays bool
	// fixedTime says that neither the minute nor the hour starts with an asterisk.
	fixedTime bool
}

var named = map[string]string{
	"@yearly":   "0 0 1 1 *",
	"@annually": "0 0 1 1 *",
	"@monthly":  "0 0 1 * *",
	"@weekly":   "0 0 * * 0",
	"@daily":    "0 0 * * *",
	"@midnight": "0 0 * * *",
	"@hourly":   "0 * * * *",
}

// NoTickError is the error for an expression that cron accepts and never runs.
type NoTickError struct {
	Rule string // It follows "it must".
}

func (e NoTickError) Error() string { return "it must " + e.Rule }

// Parse reads five fields or a name such as @daily. They are local times in zone, unless CRON_TZ=name or TZ=name precedes them.
// If zone is nil, it is that of [HostZone].
func Parse(text string, zone *time.Location) (schedule.Schedule, error) {
	fields := strings.Fields(text)
	if len(fields) > 0 && hasZone(fields[0]) {
		_, name, _ := strings.Cut(fields[0], "=")
		given, err := LoadZone(name)
		if err != nil {
			return nil, fmt.Errorf("the time zone %.30q is unknown", name)
		}
		if given != time.Local {
			zone = given
		}
		fields = fields[1:]
	}
	e, err := parseFields(fields)
	if err != nil {
		return nil, err
	}
	if zone == nil {
		if zone, err = HostZone(); err != nil {
			return nil, err
		}
	}
	// At a daylight-saving change, cron runs a job with a fixed time once, and any other job whenever the clock matches.
	var ticks schedule.Schedule = byClock{e, zone}
	if e.fixedTime {
		ticks = schedule.WallClock(zone, e)
	}
	if ticks.Next(time.Now()).IsZero() {
		return nil, NoTickError{e.brokenRule()}
	}
	return ticks, nil
}

// Ignored returns the first text that a valid expression has after a complete field, such as "#2" in "1#2".
func Ignored(text string) string {
	texts := strings.Fields(text)
	if len(texts) < len(fields) {
		return ""
	}
	for i, text := range texts[len(texts)-len(fields):] {
		if _, ok := fields[i].parseList(text); ok {
			if rest := text[len(itemList.FindString(text)):]; rest != "" {
				return rest
			}
		}
	}
	return ""
}

func hasZone(text string) bool {
	return strings.HasPrefix(text, "CRON_TZ=") || strings.HasPrefix(text, "TZ=")
}

func parseFields(texts []string) (expression, error) {
	for _, r := range strings.Join(texts, "") {
		if r > unicode.MaxASCII { // Cron would read 9–17 as 9.
			return expression{}, fmt.Errorf("the character %#U is not ASCII; type it again, as in 9-17", r)
		}
	}
	if len(texts) == 1 && texts[0][0] == '@' {
		expanded, ok := named[texts[0]]
		if !ok {
			return expression{}, errors.New("the names with ticks are @hourly, @daily, @midnight, @weekly, @monthly, @yearly and @annually")
		}
		texts = strings.Fields(expanded)
	}
	if len(texts) != len(fields) {
		return expression{}, fmt.Errorf("an expression has 5 fields, not %d", len(texts))
	}
	var sets [len(fields)]set
	var stars [len(fields)]bool
	for i, text := range texts {
		var err error
		if sets[i], stars[i], err = fields[i].parse(text); err != nil {
			return expression{}, err
		}
	}
	return expression{
		minutes: sets[minute], hours: sets[hour], days: sets[day], months: sets[month], weekdays: sets[weekday],
		bothDays:  stars[day] || stars[weekday],
		fixedTime: texts[minute][0] != '*' && texts[hour][0] != '*',
	}, nil
}

// brokenRule explains an expression without ticks.
func (e expression) brokenRule() string {
	switch {
	case e.minutes == 0 || e.hours == 0 || e.days == 0 || e.months == 0 || e.weekdays == 0:
		return "have a value in each field (a range that ends before its start has none, so write 22-2 as 22-23,0-2)"
	case e.Next(time.Now().UTC()).IsZero():
		return "name a date that exists"
	}
	return "name a time that daylight saving does not skip"
}
