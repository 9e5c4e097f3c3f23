package kafkaname

import (
	"testing"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestPatternMatchesOnlyWholeNamesOfOtherTopics(t *testing.T) {
	for text, topics := range map[string]map[string]bool{
		`db\.public\..*`: {"db.public.orders": true, "db.public.insurance-claims": true, "copy.db.public.orders": false, "db.public": false},
		`orders`:         {"orders": true, "orders-retry": false, "old-orders": false},
		`a|ab|c`:         {"a": true, "ab": true, "c": true, "abc": false},
		`^a.*?$`:         {"abc": true},
		`a.*?`:           {"abc": true},
		`.*`: {
			"g": true, "g-orders": true, "other-claims": true, "g2-claims": true, "_schemas": true,
			"g-claims": false, "g-slots": false, "g-checkpoints": false, "g-shards-set-claims": false, "g-run-job-0123456789abcdef-slots": false,
			"dead": false, "__consumer_offsets": false, "__remote_log_metadata": false,
		},
	} {
		p, err := NewPattern(text, "g", "dead")
		testutil.Must(t, err)
		for topic, want := range topics {
			if got := p.Matches(topic); got != want {
				t.Errorf("%s matches %s: %v, want %v", text, topic, got, want)
			}
		}
	}
}
