package testutil

import (
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

// Warnings collects the text of a log. It is safe for concurrent use.
type Warnings struct {
	mu   sync.Mutex
	text strings.Builder
}

// Logger returns a logger at level Warn that writes to w.
func (w *Warnings) Logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: slog.LevelWarn}))
}

func (w *Warnings) Write(line []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.text.Write(line)
}

func (w *Warnings) String() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.text.String()
}

// Take removes and returns the lines.
func (w *Warnings) Take() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	defer w.text.Reset()
	return slices.Collect(strings.Lines(w.text.String()))
}

// Want takes the lines, and checks that there is one for each regular expression.
func (w *Warnings) Want(t testing.TB, patterns ...string) {
	t.Helper()
	lines := w.Take()
	matches := func(line, pattern string) bool { return regexp.MustCompile(pattern).MatchString(line) }
	if !slices.EqualFunc(lines, patterns, matches) {
		t.Errorf("the log has\n%swant\n%s", strings.Join(lines, ""), strings.Join(patterns, "\n"))
	}
}
