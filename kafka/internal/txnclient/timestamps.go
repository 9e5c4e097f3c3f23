package txnclient

import (
	"errors"
	"math"
	"regexp"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A topic can limit how far a record's timestamp is from the broker's clock (message.timestamp.before.max.ms and
// message.timestamp.after.max.ms). So a valid timestamp expires while its record waits for an outage to end, and INVALID_TIMESTAMP alone
// does not blame the record. The broker's text has the accepted range, which says when the timestamp has expired.

// timestampError is a refusal whose timestamp has been invalid since a known time.
type timestampError struct {
	error
	expired time.Time // Zero if the timestamp is too far ahead, which no delay causes.
}

func (e timestampError) Unwrap() error { return e.error }

// TimestampExpiry returns since when the topic refuses the timestamp that err is about.
func TimestampExpiry(err error) (_ time.Time, known bool) {
	refusal, known := errors.AsType[timestampError](err)
	return refusal.expired, known
}

// TimestampWasInvalidAt reports whether err refuses a timestamp that the topic would also have refused at an earlier time.
func TimestampWasInvalidAt(err error, earlier time.Time) bool {
	expired, known := TimestampExpiry(err)
	return known && expired.Before(earlier)
}

// explainTimestamps adds the earliest expiry of the refused records to err, if the broker's text has one.
func explainTimestamps(err error, refused []kmsg.ProduceResponseTopicPartitionErrorRecord, now time.Time) error {
	var earliest *timestampError
	for _, r := range refused {
		if r.ErrorMessage == nil {
			continue
		}
		expired, known := parseExpiry(*r.ErrorMessage, now)
		if known && (earliest == nil || expired.Before(earliest.expired)) {
			earliest = &timestampError{err, expired}
		}
	}
	if earliest == nil {
		return err
	}
	return *earliest
}

var timestampRange = regexp.MustCompile(`^Timestamp (-?\d+) .* should be within \[(-?\d+), (-?\d+)\]`)

// parseExpiry parses a broker's explanation. The expiry is unknown if the range excludes the current time, because a clock is
// then wrong.
func parseExpiry(text string, now time.Time) (_ time.Time, known bool) {
	match := timestampRange.FindStringSubmatch(text)
	if match == nil {
		return time.Time{}, false
	}
	timestamp, _ := strconv.ParseInt(match[1], 10, 64)
	from, _ := strconv.ParseInt(match[2], 10, 64)
	to, _ := strconv.ParseInt(match[3], 10, 64)
	if to < from { // The broker's sum overflows if the topic has no upper limit.
		to = math.MaxInt64
	}
	switch millis := now.UnixMilli(); {
	case millis < from, millis > to:
		return time.Time{}, false
	case timestamp > to:
		return time.Time{}, true
	default:
		return time.UnixMilli(timestamp + millis - from), true
	}
}
