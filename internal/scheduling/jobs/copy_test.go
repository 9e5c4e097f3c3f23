package jobs

import (
	"strings"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/scheduling/jobstore"
)

func TestRecordSurvivesDoubledBackslashes(t *testing.T) {
	now := time.Now().UTC()
	for _, text := range []string{`no file "a"`, `one "`, `"C:\" <a>`} {
		value, err := Record{Spans: []Span{{From: now, To: now}}, Run: Run{Result: Failed, Error: text}}.encode()
		if err != nil {
			t.Fatal(err)
		}
		for copies := range 3 {
			if r, err := Decode(jobstore.Entry{Revision: 1, Value: value}); err != nil || r.Run.Error != text {
				t.Errorf("after %d copies %q is %q: %v", copies, text, r.Run.Error, err)
			}
			value = strings.ReplaceAll(value, `\`, `\\`)
		}
	}
}
