package sqlsink

import (
	"strings"
	"testing"

	"github.com/tenure-go/tenure/kafka"
)

func TestCheckpointAgainstLog(t *testing.T) {
	for name, c := range map[string]struct {
		log     kafka.Log
		resumed int64
		kind    ChangeKind
		next    int64
	}{
		"intact":                {kafka.Log{End: 80}, 50, "", 50},
		"read records expired":  {kafka.Log{Start: 50, End: 50}, 50, "", 50},
		"expired":               {kafka.Log{Start: 51, End: 80}, 51, Expired, 51},
		"recreated":             {kafka.Log{TopicID: [16]byte{1}, End: 80}, 50, Recreated, 0},
		"truncated":             {kafka.Log{End: 49}, 50, Truncated, 49},
		"truncated and reset":   {kafka.Log{End: 40}, 0, Truncated, 40},
		"truncated and regrown": {kafka.Log{End: 80}, 30, Truncated, 30},
		"emptied and regrown":   {kafka.Log{End: 80}, 0, Truncated, 0},
	} {
		at := checkpoint{TopicID: strings.Repeat("0", 32), Next: 50}
		at.noteGap(kafka.Batch{Next: c.resumed})
		if kind, next := at.compare(c.log); kind != c.kind || next != c.next {
			t.Errorf("%s: %q at %d, want %q at %d", name, kind, next, c.kind, c.next)
		}
	}
}
