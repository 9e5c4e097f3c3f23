package txnclient

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestTimestampIsBlamedOnlyIfNoDelayExplainsIt(t *testing.T) {
	now := time.UnixMilli(1_800_000_000_000)
	at := func(d time.Duration) int64 { return now.Add(d).UnixMilli() }
	refusal := func(timestamp, from, to int64) string {
		return fmt.Sprintf("Timestamp %d of message with offset 0 is out of range. The timestamp should be within [%d, %d]", timestamp, from, to)
	}
	overflowed := math.MinInt64 + at(0) - 1
	expired := refusal(at(-70*time.Second), at(-time.Minute), at(time.Hour))
	ancient := refusal(0, at(-time.Minute), overflowed)
	for name, test := range map[string]struct {
		texts  []string
		waited time.Duration
		want   bool
	}{
		"expired during the wait":    {[]string{expired}, 11 * time.Second, false},
		"expired before the wait":    {[]string{expired}, 9 * time.Second, true},
		"no upper limit":             {[]string{ancient}, time.Hour, true},
		"one of several":             {[]string{expired, ancient, expired}, time.Hour, true},
		"too far ahead":              {[]string{refusal(at(2*time.Hour), at(0)-math.MaxInt64, at(time.Hour))}, time.Hour, true},
		"the broker's clock is slow": {[]string{refusal(at(0), at(-3*time.Hour), at(-time.Hour))}, 0, false},
		"the broker's clock is fast": {[]string{refusal(at(-time.Second), at(time.Hour), at(3*time.Hour))}, 0, false},
		"another text":               {[]string{"out of range"}, 0, false},
		"no text":                    {nil, 0, false},
	} {
		refused := []kmsg.ProduceResponseTopicPartitionErrorRecord{{}}
		for _, text := range test.texts {
			refused = append(refused, kmsg.ProduceResponseTopicPartitionErrorRecord{ErrorMessage: &text})
		}
		err := explainTimestamps(kerr.InvalidTimestamp, refused, now)
		if got := TimestampWasInvalidAt(err, now.Add(-test.waited)); got != test.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
