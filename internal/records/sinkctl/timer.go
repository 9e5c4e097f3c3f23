package sinkctl

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// TimerOffset is the Offset of the record that describes a Worker's timer.
const TimerOffset = -1

// Timer names a timer by its time in Unix milliseconds and a hash of its key, because keys can be confidential. "" means none.
type Timer string

// MissedPeriods is the name for all timers of a partition that OnTimer keeps setting to a time that has passed. A skip removes none
// of them, but moves each to its first period after the present.
const MissedPeriods Timer = "missed-periods"

// MissedPeriodsAdvice says why a partition's records wait, and ends with the command that skips MissedPeriods. That command
// names the whole topic, because old records usually reach many partitions, and the log names only one of them.
func MissedPeriodsAdvice(group, partition string) string {
	topic, _, _ := strings.Cut(partition, "/")
	return "records wait, because OnTimer keeps setting overdue timers, which fire once for each missed period; compute the next time from time.Now, " +
		"or continue at the present with: " + Command("skip", group, topic, string(MissedPeriods))
}

var validTimer = regexp.MustCompile(`^timer-(\d{1,15})-[0-9a-f]{16}$`)

// TimerOf returns "" for an input's record.
func TimerOf(r *kgo.Record) Timer {
	if r.Offset != TimerOffset {
		return ""
	}
	return Timer(fmt.Sprintf("timer-%d-%.8x", r.Timestamp.UnixMilli(), sha256.Sum256(r.Key)))
}

// Time returns the zero time if t is not a valid name.
func (t Timer) Time() time.Time {
	match := validTimer.FindStringSubmatch(string(t))
	if match == nil {
		return time.Time{}
	}
	milliseconds, _ := strconv.ParseInt(match[1], 10, 64) // 15 digits fit.
	return time.UnixMilli(milliseconds).UTC()
}

// Describe returns the words for a message.
func (t Timer) Describe() string {
	if t == MissedPeriods {
		return "each missed period of the repeating timers"
	}
	return "the timer for " + t.Time().Format(time.RFC3339Nano)
}

// SkipAdvice ends with the command that removes the timer without a call of OnTimer.
func (t Timer) SkipAdvice(group, partition string) string {
	return "drop the timer with: " + Command("skip", group, partition, string(t))
}
