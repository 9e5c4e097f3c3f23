package fetch

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// kgo resumes at the start of the log when retention overtakes a partition that it is reading. It applies
// kgo.ConsumeResetOffset only to a partition that it has just added, and the worker adds a partition again when it drops
// buffered records. With a reset to the end of the log, that would skip the records that remain. So the fetch client gets kgo's
// default instead, and the worker applies the user's reset offset itself, when a call of Work starts.

var defaultReset = kgo.RewindOffset(time.Minute)

// isNoReset reports whether a reset offset makes a partition fail instead of skipping records.
func isNoReset(reset kgo.Offset) bool {
	flagsOf := func(o kgo.Offset) kgo.Offset { return o.At(0).Relative(0).WithEpoch(-1) }
	return flagsOf(reset) == flagsOf(kgo.NoResetOffset())
}

// skippingReset returns a reset offset if it can skip records, or else nil.
func skippingReset(reset kgo.Offset) *kgo.Offset {
	isRewind := parseStartOffset(reset).at == parseStartOffset(defaultReset).at
	if isNoReset(reset) || isRewind || reset == kgo.NewOffset().AtStart() {
		return nil
	}
	return &reset
}

// Reset returns the user's reset offset if the caller must apply it when a Stream starts, or else nil.
func (f *Fetcher) Reset() *kgo.Offset { return f.reset }

// StartOrReset starts fetching at the given position, or at reset if that is not nil. The caller expects the position in either
// case. The channel is closed when fetching has started, which it does not if ctx has ended.
func (s *Stream) StartOrReset(ctx context.Context, at kgo.EpochOffset, reset *kgo.Offset) <-chan struct{} {
	start := command{stream: s, op: fetchStart, at: at, reset: reset, done: make(chan struct{}), cancelled: ctx.Done()}
	s.f.submit(start)
	return start.done
}
