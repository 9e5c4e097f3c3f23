package crontab

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"

	"github.com/robfig/cron/v3"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership/schedule"
)

func pick(r *rand.Rand, choices ...string) string { return choices[r.IntN(len(choices))] }

// generate returns five fields. Each part of a field is unusual, and often invalid, with the probability 1/oddsOfOddity.
func generate(r *rand.Rand, oddsOfOddity int) []string {
	odd := func() bool { return r.IntN(oddsOfOddity) == 0 }
	var texts []string
	for _, f := range fields {
		value := func() string {
			switch {
			case odd():
				return pick(r, "", "007", "60", "24", "32", "13", "8", "0", "monday", "Jan", "sun", "L", "5L", "+1", "?", "*", "99999999999999999999")
			case f.names != nil && r.IntN(3) == 0:
				name := pick(r, f.names...)
				return pick(r, name, strings.ToUpper(name))
			}
			return fmt.Sprint(f.low + r.IntN(f.high-f.low+1))
		}
		var items []string
		for range 1 + r.IntN(2)*r.IntN(3) {
			text := pick(r, "*", value(), value()+"-"+value())
			if (text == "*" || strings.Contains(text, "-") || odd()) && r.IntN(3) == 0 {
				text += "/" + pick(r, "1", "2", "3", "7", "15", "100", value())
			}
			if odd() {
				text += pick(r, "#2", "-3", "/2", ".5", "~", ",", "*", "?", ";1", "é", "_x", "5", "\u00a01")
			}
			items = append(items, text)
		}
		text := strings.Join(items, ",")
		if text == "" {
			text = ","
		}
		texts = append(texts, text)
	}
	return texts
}

func TestSyntaxIsThatOfDebiansCrontab(t *testing.T) {
	check := func(line string) (string, error) {
		crontab := exec.CommandContext(t.Context(), "crontab", "-n", "-")
		crontab.Stdin = strings.NewReader(line + " true\n")
		out, err := crontab.CombinedOutput()
		return string(out), err
	}
	// In other crons, -n can mean something else.
	if help, _ := exec.CommandContext(t.Context(), "crontab", "-h").CombinedOutput(); !strings.Contains(string(help), "dry run") {
		t.Skip("left out: Debian's crontab, from the package cron, is not installed")
	}
	if out, err := check("* * * * *"); err != nil {
		t.Skipf("left out: this user cannot run crontab -n: %v: %s", err, out)
	}
	r := rand.New(rand.NewPCG(testutil.Seed(t, 1), 0))
	verdicts := map[bool]int{}
	for range testutil.Sized(400, 20_000) {
		texts := generate(r, 15)
		line := strings.Join(texts, pick(r, " ", "\t", "  "))
		out, refusal := check(line)
		verdicts[refusal == nil]++
		valid := true
		for i, text := range texts {
			_, ok := fields[i].parseList(text)
			valid = valid && ok
		}
		if valid != (refusal == nil) {
			t.Errorf("%q: valid is %v, but crontab says: %s", line, valid, out)
		}
		if _, err := Parse(line, time.UTC); refusal == nil && err != nil && !strings.ContainsAny(line, "é\u00a0") && !errors.As(err, new(NoTickError)) {
			t.Errorf("%q: crontab accepts it, but: %v", line, err)
		}
	}
	if min(verdicts[true], verdicts[false]) < 100 {
		t.Errorf("crontab accepted %d expressions and refused %d; the test needs many of both", verdicts[true], verdicts[false])
	}
}

func TestMeaningIsThatOfDebiansCron(t *testing.T) {
	// Each expression is beside one with the same ticks, which robfig's parser reads without doubt.
	for text, plain := range map[string]string{
		"0 3 * * 1-7/2":            "0 3 * * 0,1,3,5",
		"0 3 * * 2-7/2":            "0 3 * * 2,4,6",
		"0 3 * * 7-7":              "0 3 * * 0",
		"0 3 * * 7,7":              "0 3 * * 0",
		"0 3 * * 0-sun":            "0 3 * * 0",
		"0 3 * * */7":              "0 3 * * 0",
		"0 3 * * 3,7-2":            "0 3 * * 3",
		"0 3 * * 3,5-0":            "0 3 * * 3",
		"0 3 * JAN-mar/2 Mon":      "0 3 * 1,3 1",
		"0 22-2,5 * * *":           "0 5 * * *",
		"0 3 20-10 * 1":            "0 3 * * 1",
		"0 3 30 2 1":               "0 3 * 2 1",
		"0 3 1,* * 1":              "0 3 * * *",
		"0 3 *,1 * 1":              "0 3 * * 1",
		"0 3 1-31 * 1":             "0 3 * * *",
		"0 3 */10 * 0-7":           "0 3 1,11,21,31 * *",
		"0 3 * * 1#2":              "0 3 * * 1",
		"*5 1-2-3 * * *":           "* 1,2 * * *",
		"*-5/2 3.5,4 * * *":        "* 3 * * *",
		"*/20/2 003 * * *":         "0,20,40 3 * * *",
		"*/100 3 * * *":            "0 3 * * *",
		"0\u00a03 * * *":           "0 3 * * *",
		"0-59/2147483647 3 * * * ": "0 3 * * *",
	} {
		want, err := cron.ParseStandard(plain)
		testutil.Must(t, err)
		compare(t, text, time.UTC, want, time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), 200)
	}
}

func compare(t *testing.T, text string, zone *time.Location, want schedule.Schedule, from time.Time, ticks int) {
	t.Helper()
	got, err := Parse(text, zone)
	if err != nil {
		t.Errorf("%q: %v", text, err)
		return
	}
	for range ticks {
		next := want.Next(from.UTC())
		if next.IsZero() { // That parser searches five years.
			return
		}
		if tick := got.Next(from.UTC()); !tick.Equal(next) {
			t.Errorf("%q in %v: the tick after %v is %v, want %v", text, zone, from, tick, next)
			return
		}
		from = next
	}
}

var (
	releasedRange  = regexp.MustCompile(`(?i)(^|,)([0-6]|mon|tue|wed|thu|fri|sat)-(7|sun)(,|$)`)
	releasedSunday = regexp.MustCompile(`(^|,)7(,|$)`)
	// misread matches what b1cf6ea read differently from cron: an asterisk late in a day field or before a hyphen, 0-sun,
	// and a number that overflows or a character outside ASCII in the text that it ignored after "?-".
	misread = regexp.MustCompile(`(?i)^\S+ \S+ (\S+ \S+ )?[^* ]\S*,\*|\*-|0-sun|\?-\S*(\d{20}|[^[:ascii:]])`)
)

// released returns the schedule that b1cf6ea gives five fields, or nil if it has no tick there.
func released(texts []string, zone *time.Location) schedule.Schedule {
	weekdays := releasedSunday.ReplaceAllString(releasedRange.ReplaceAllString(texts[weekday], "${1}${2}-6,0${4}"), "${1}0${2}")
	parsed, err := cron.ParseStandard(strings.Join(texts[:weekday], " ") + " " + weekdays)
	if err != nil {
		return nil
	}
	spec := parsed.(*cron.SpecSchedule)
	if texts[day][0] == '*' || weekdays[0] == '*' {
		spec.Dom |= robfigStar
	}
	spec.Location = zone
	if spec.Minute == 0 || spec.Hour == 0 || spec.Next(time.Now()).IsZero() {
		return nil
	}
	if texts[minute][0] == '*' || texts[hour][0] == '*' {
		return spec
	}
	spec.Location = time.UTC
	return schedule.WallClock(zone, spec)
}

// A job's record has its next tick, so other ticks would be reported as a changed schedule.
func TestReleasedExpressionsKeepTheirTicks(t *testing.T) {
	r := rand.New(rand.NewPCG(testutil.Seed(t, 1), 0))
	var lines [][]string
	for _, text := range []string{"0 3 ? * 1", "0 3 13 * ?", "0 3 ?/2 * 1", "? ? * * *", "5/15 3 * * 1/2", "1,,2, +3 * * ,7", "0 3 * * mon-sun", "0 3 * * 3,,FRI-SUN"} {
		lines = append(lines, strings.Fields(text))
	}
	for range testutil.Sized(3000, 100_000) {
		lines = append(lines, generate(r, 15))
	}
	compared := 0
	for _, texts := range lines {
		zone, err := time.LoadLocation(pick(r, "UTC", "Europe/Berlin", "America/New_York", "Asia/Kolkata"))
		testutil.Must(t, err)
		text := strings.Join(texts, " ")
		if want := released(texts, zone); want != nil && !misread.MatchString(text) {
			compare(t, text, zone, want, time.Date(2026, 1, 1+r.IntN(1500), 0, 0, r.IntN(86400), 0, time.UTC), 20)
			compared++
		}
	}
	for name := range named {
		want, err := cron.ParseStandard(name)
		testutil.Must(t, err)
		compare(t, "TZ=UTC "+name, time.Local, want, time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), 20)
	}
	if compared < 100 {
		t.Errorf("only %d expressions were compared", compared)
	}
}

func TestWildcardTicksFollowTheClock(t *testing.T) {
	// Lord Howe changes by half an hour, and Santiago at midnight. 2040 is a leap year, after the zones' listed changes.
	for _, name := range []string{"Europe/Berlin", "Australia/Lord_Howe", "America/Santiago"} {
		zone, err := time.LoadLocation(name)
		testutil.Must(t, err)
		ticks, err := Parse("*/30 0,2,23 * * *", zone)
		testutil.Must(t, err)
		last := time.Date(2040, 1, 1, 0, 0, 0, 0, time.UTC)
		for at := last.Add(30 * time.Minute); at.Year() < 2042; at = at.Add(30 * time.Minute) {
			if h := at.In(zone).Hour(); h != 0 && h != 2 && h != 23 {
				continue
			}
			if tick := ticks.Next(last); !tick.Equal(at) {
				t.Fatalf("%s: the tick after %v is %v, want %v", name, last, tick, at)
			}
			last = at
		}
	}
}

func TestHourWithAStepIsAWildcard(t *testing.T) {
	ticks, err := Parse("CRON_TZ=Europe/Berlin 30 */2 * * *", time.UTC)
	testutil.Must(t, err)
	first := time.Date(2026, 10, 25, 0, 30, 0, 0, time.UTC) // It is 02:30 there, and that hour repeats.
	if tick := ticks.Next(first); !tick.Equal(first.Add(time.Hour)) {
		t.Errorf("the tick after %v is %v, want the second 02:30", first, tick)
	}
}

func TestRarestDateIsFound(t *testing.T) {
	ticks, err := Parse("0 0 29 2 */7", time.UTC)
	testutil.Must(t, err)
	if tick := ticks.Next(time.Date(2088, 3, 1, 0, 0, 0, 0, time.UTC)); !tick.Equal(time.Date(2128, 2, 29, 0, 0, 0, 0, time.UTC)) {
		t.Errorf("the next Sunday, 29 February is %v", tick)
	}
}

func TestErrorsAreQuickAndShort(t *testing.T) {
	began := time.Now()
	for text, want := range map[string]string{
		"":                       "5 fields, not 0",
		"0 0 3 * * *":            "5 fields, not 6",
		"CRON_TZ=UTC":            "5 fields, not 0",
		"CRON_TZ=Mars 0 3 * * *": `time zone "Mars"`,
		"0 9–17 * * *":           "U+2013",
		"0 9−17 * * *":           "U+2212",
		"0 9，17 * * *":           "U+FF0C",
		"0 3 * * mon—fri":        "U+2014",
		"“0 3 * * *”":            "U+201C",
		"0 1\u200b7 * * *":       "U+200B",
		"@reboot":                "@hourly",
		", * * * *":              `the minute is ","`,
		"* , * * *":              `the hour is ","`,
		"TZ=UTC TZ=x * * * *":    "the minute",
		"@daily * * * *":         "the minute",
		"*/0 * * * *":            "the minute",
		"0 3 * * 8":              "from 0 to 7",
		"0 3 * * monday":         "the day of the week",
		"30-10 * * * *":          "ends before its start",
		"0 3 * * 5-1":            "ends before its start",
		"0 0 30 2 *":             "a date that exists",
		"* * 31 4,6 */2":         "a date that exists",
		"CRON_TZ=America/New_York * 2 8-14 3 */7":  "daylight saving",
		strings.Repeat("1,", 60_000) + "x * * * *": "the minute",
	} {
		_, err := Parse(text, time.UTC)
		if err == nil || !strings.Contains(err.Error(), want) || len(err.Error()) > 120 {
			t.Errorf("%.40q: %v, want a short error with %q", text, err, want)
		}
	}
	if took := time.Since(began); took > 20*time.Second && !testing.Short() {
		t.Errorf("the errors took %v", took)
	}
}
