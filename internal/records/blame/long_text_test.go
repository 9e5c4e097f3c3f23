package blame

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/usercode"
)

var largeRecord = strings.Repeat(`{"note": "a: b", "amount": 1234567} `, 1<<20/36)

// panicBelow panics with a stack of further frames.
func panicBelow(frames int, text string) error {
	if frames == 0 {
		panic(text)
	}
	return panicBelow(frames-1, text)
}

func TestLongErrorIsClassifiedByItsEnds(t *testing.T) {
	const refused = "dial tcp 127.0.0.1:80: connect: connection refused"
	plain := strings.Repeat("x", 1<<20)
	for name, c := range map[string]struct {
		err  error
		want Cause
	}{
		"no outage":                  {fmt.Errorf("parsing %s: no amount", largeRecord), Record},
		"at the end":                 {fmt.Errorf("sending %s: %s", largeRecord, refused), Outage},
		"at the start":               {fmt.Errorf("%s, for %s", refused, largeRecord), Outage},
		"after an open quote":        {fmt.Errorf(`sending "%s: %s`, plain, refused), Outage},
		"between quoted records":     {fmt.Errorf("sending %q: %s, for %[1]q", largeRecord, refused), Outage},
		"wrapped between records":    {fmt.Errorf("sending %s: %w, for %[1]s", plain, errors.New(refused)), Outage},
		"before the stack":           {usercode.Recover(func() error { return panicBelow(50, plain+": "+refused) }), Outage},
		"around the record":          {fmt.Errorf("unable to encode %s: cannot find encode plan", plain), Outage},
		"EOF":                        {fmt.Errorf("sending %s: %v", plain, io.EOF), Outage},
		"MySQL":                      {fmt.Errorf("storing %s: Error 1040 (08004): Too many connections", plain), Outage},
		"at both ends of the quoted": {fmt.Errorf("parsing %q: no amount", ": "+refused+largeRecord+": "+refused), Record},
		"amid the record":            {fmt.Errorf("parsing %s: %s %[1]s: no amount", plain, refused), Record},
	} {
		if got := Classify(fmt.Errorf("handling: %w", c.err), kgo.StringRecord("{")); got != c.want {
			t.Errorf("%s: cause %d, want %d", name, got, c.want)
		}
	}
}

// BenchmarkClassifyLongError classifies a wrapped error that has a record of 1 MB in its text.
func BenchmarkClassifyLongError(b *testing.B) {
	for name, format := range map[string]string{"bare": "parsing %s: no amount", "quoted": "parsing %q: no amount"} {
		err := fmt.Errorf("handling: %w", fmt.Errorf(format, largeRecord))
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				Classify(err, nil)
			}
		})
	}
}
