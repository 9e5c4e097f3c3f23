package example

import (
	"context"
	"log"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"
)

// Output is what a running example has logged.
type Output struct {
	t    *testing.T
	mu   sync.Mutex
	text strings.Builder
}

// Start runs an example on in-process servers until the test ends.
func Start(t *testing.T, run func(context.Context, *Env) error) *Output {
	out := &Output{t: t}
	var running sync.WaitGroup
	running.Go(func() {
		if err := newEnv(log.New(out, "", 0)).run(t.Context(), run); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(running.Wait)
	return out
}

func (o *Output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(p)
}

// Await waits until pattern has matched n times, and returns each match with its groups.
func (o *Output) Await(n int, pattern string) [][]string {
	o.t.Helper()
	for end := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
		o.mu.Lock()
		text := o.text.String()
		o.mu.Unlock()
		if matches := regexp.MustCompile(pattern).FindAllStringSubmatch(text, n); len(matches) == n {
			return matches
		}
		if time.Now().After(end) || o.t.Failed() {
			o.t.Fatalf("want %d matches of %q in:\n%s", n, pattern, text)
		}
	}
}
