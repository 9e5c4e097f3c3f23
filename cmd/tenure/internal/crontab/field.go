package crontab

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/robfig/cron/v3"
)

// set has bit n for the value n.
type set uint64

func (s set) has(n int) bool { return s&(1<<n) != 0 }

// The positions of the fields.
const (
	minute = iota
	hour
	day
	month
	weekday
)

type field struct {
	position  int
	title     string
	low, high int
	names     []string // Of the values from low on.
}

var fields = [...]field{
	{minute, "minute", 0, 59, nil},
	{hour, "hour", 0, 23, nil},
	{day, "day of the month", 1, 31, nil},
	{month, "month", 1, 12, strings.Fields("jan feb mar apr may jun jul aug sep oct nov dec")},
	{weekday, "day of the week", 0, 7, strings.Fields("sun mon tue wed thu fri sat")},
}

// untilSunday matches a range such as fri-sun. Debian's cron reads it as 5-0, which is empty. Other crons read it as 5-7,
// and so did every release, so stored jobs have those ticks.
var untilSunday = regexp.MustCompile(`(?i)^([1-6]|mon|tue|wed|thu|fri|sat)-sun$`)

// parse returns the field's values, and whether it counts as an asterisk in the rule for the two day fields.
func (f field) parse(text string) (values set, star bool, _ error) {
	list := text
	if f.position == weekday {
		items := strings.Split(text, ",")
		for i := range items {
			items[i] = untilSunday.ReplaceAllString(items[i], "${1}-7")
		}
		list = strings.Join(items, ",")
	}
	values, ok := f.parseList(list)
	if !ok {
		values, star, ok = f.parseExtended(list)
	}
	if !ok {
		return 0, false, fmt.Errorf("the %s is %.20q, but takes *, or values and ranges from %d to %d", f.title, text, f.low, f.high)
	}
	if f.position == weekday && values.has(7) {
		values = values&^(1<<7) | 1
	}
	return values, star || text[0] == '*', nil
}

// item matches the start of "*", "a" or "a-b", with an optional "/step". A missing b or step is matched too, and is no number.
var item = regexp.MustCompile(`^` + itemPattern)

const itemPattern = `(?:\*|([[:alnum:]]+)(-[[:alnum:]]*)?)(/[[:alnum:]]*)?`

// itemList matches the part of a field that parseList reads.
var itemList = regexp.MustCompile(`^` + itemPattern + `(?:,` + itemPattern + `)*`)

// parseList reads the syntax of Debian's cron:
//
//   - A step needs an asterisk or a range before it.
//   - A range that ends before its start is empty.
//   - The list ends at the first item that no comma follows, and the rest of the field is ignored. So "1#2" is 1.
func (f field) parseList(text string) (values set, ok bool) {
	for more := true; more; {
		match := item.FindStringSubmatch(text)
		if match == nil {
			return 0, false
		}
		first, last, step := f.low, f.high, 1
		from, to, by := match[1], match[2], match[3]
		if from != "" {
			first = f.value(from)
			last = first
		}
		if to != "" {
			last = f.value(to[1:])
		}
		if by != "" {
			step = number(by[1:])
		}
		loneStep := by != "" && from != "" && to == ""
		if loneStep || step < 1 || min(first, last) < f.low || max(first, last) > f.high {
			return 0, false
		}
		for n := first; n <= last; n += min(step, f.high+1) {
			values |= 1 << n
		}
		text, more = strings.CutPrefix(text[len(match[0]):], ",")
	}
	return values, true
}

// value returns a negative number if text is neither a name nor a number.
func (f field) value(text string) int {
	if i := slices.Index(f.names, strings.ToLower(text)); i >= 0 {
		return f.low + i
	}
	return number(text)
}

// number returns a negative number unless text has only digits and fits into 32 bits.
func number(text string) int {
	n, err := strconv.ParseInt(text, 10, 32)
	if err != nil {
		return -1
	}
	return int(n)
}

var digits = regexp.MustCompile(`\d+`)

func overflows(text string) bool { return number(text) < 0 }

// robfigStar is the bit with which that parser marks an asterisk or a question mark.
const robfigStar = 1 << 63

// parseExtended reads a field that Debian's cron refuses. It fails if robfig's parser refuses it too.
func (f field) parseExtended(text string) (values set, star, ok bool) {
	if slices.ContainsFunc(digits.FindAllString(text, -1), overflows) { // That parser would accept such a step.
		return 0, false, false
	}
	var rest []string
	for item := range strings.SplitSeq(text, ",") {
		if own, ok := f.parseList(item); ok && f.position == weekday && strings.HasSuffix(item, "7") && own.has(7) {
			values |= own // That parser's week ends with 6.
		} else {
			rest = append(rest, item)
		}
	}
	line := slices.Repeat([]string{"*"}, len(fields))
	line[f.position] = "," + strings.Join(rest, ",") // The comma keeps it from being read as a name or a time zone.
	parsed, err := cron.ParseStandard(strings.Join(line, " "))
	if err != nil {
		return 0, false, false
	}
	spec := parsed.(*cron.SpecSchedule)
	bits := [...]uint64{spec.Minute, spec.Hour, spec.Dom, spec.Month, spec.Dow}[f.position]
	values |= set(bits &^ robfigStar)
	mayBeEmpty := f.position == day || f.position == weekday // The other day field can still match.
	return values, bits&robfigStar != 0, values != 0 || mayBeEmpty
}
