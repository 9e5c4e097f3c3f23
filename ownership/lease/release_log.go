package lease

import (
	"context"
	"encoding/json"
	"hash/crc32"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/hint"
)

const (
	releaseLogFormat = 1
	releaseLogKey    = "log"
	releaseLogLength = 128
	releaseLogTTL    = 4 * time.Minute
	// A session starts its log when it has kept releaseLogMinGrants grants for releaseLogMinHold. Until then waiters poll the
	// rows, and a release costs no extra write.
	releaseLogMinGrants = 4
	releaseLogMinHold   = time.Second
)

// releaseLog is a hint that lists a session's latest releases. A process that waits for many resources of one holder
// polls it instead of their rows.
type releaseLog struct {
	Format int      `json:"format"`
	Count  int      `json:"count"`  // releases so far
	Recent []uint32 `json:"recent"` // CRC-32 of the last resource names, oldest first
}

func releaseLogScope(session ID) string { return "releases/" + session.String() }

func resourceHash(resource string) uint32 { return crc32.ChecksumIEEE([]byte(resource)) }

// mayHaveReleased reports whether the resource may be among the releases after the first count.
func (l releaseLog) mayHaveReleased(resource string, count int) bool {
	n := l.Count - count
	return n > len(l.Recent) || n > 0 && slices.Contains(l.Recent[len(l.Recent)-n:], resourceHash(resource))
}

// readReleaseLog returns found = false if the session writes no log in a known format.
func (o *Ownership) readReleaseLog(ctx context.Context, session ID) (log releaseLog, found bool, err error) {
	ctx, cancel := o.request(ctx)
	defer cancel()
	values, err := o.hints.Hints(ctx, releaseLogScope(session))
	if err != nil {
		return releaseLog{}, false, err
	}
	log, found = decodeReleaseLog(values[releaseLogKey])
	return log, found, nil
}

// decodeReleaseLog returns false for a value in an unknown format.
func decodeReleaseLog(text string) (log releaseLog, ok bool) {
	if json.Unmarshal([]byte(text), &log) != nil || log.Format != releaseLogFormat {
		return releaseLog{}, false
	}
	return log, true
}

// releaseLogWriter publishes one session's releaseLog.
type releaseLogWriter struct {
	working atomic.Bool // the last write succeeded

	mu        sync.Mutex
	log       releaseLog
	publisher *hint.Publisher // nil until start
}

// startReleaseLog starts the session's log if enough grants last. It returns when the session has too few.
func (s *session) startReleaseLog() {
	for {
		before := s.listGrants()
		select {
		case <-time.After(releaseLogMinHold):
		case <-s.over:
			return
		case <-s.o.background.Done():
			return
		}
		s.mu.Lock()
		kept := slices.DeleteFunc(before, func(g *grant) bool { return g.releasing.Load() })
		s.logDue = len(s.grants) >= releaseLogMinGrants
		due := s.logDue
		s.mu.Unlock()
		if !due {
			return
		}
		if len(kept) >= releaseLogMinGrants {
			s.releaseLog.start(s)
			return
		}
	}
}

// start publishes the log until the session ends.
func (w *releaseLogWriter) start(s *session) {
	w.mu.Lock()
	defer w.mu.Unlock()
	o := s.o
	w.publisher = hint.NewPublisher(o.hints, hint.Hint{Scope: releaseLogScope(s.id), Key: releaseLogKey, TTL: releaseLogTTL}, o.timing.RequestTimeout, w.encode)
	w.publisher.Changed()
	w.working.Store(true)
	ctx, cancel := context.WithCancel(o.background)
	o.goroutines.Go(func() { w.publisher.Run(ctx, func(err error) { w.working.Store(err == nil) }) })
	o.goroutines.Go(func() {
		defer cancel()
		select {
		case <-s.over:
		case <-ctx.Done():
		}
		w.working.Store(false)
	})
}

func (w *releaseLogWriter) encode() string { return w.encodeLast(releaseLogLength) }

// encodeLast returns the log with at most n recent releases.
func (w *releaseLogWriter) encodeLast(n int) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	recent := w.log.Recent[max(0, len(w.log.Recent)-n):]
	text, _ := json.Marshal(releaseLog{Format: releaseLogFormat, Count: w.log.Count, Recent: recent}) // numbers always encode
	return string(text)
}

// add logs releases. It waits for the write, because the process may exit right after Release. While writes fail, as they
// do without the hints table, it leaves them to the publisher's retries.
func (w *releaseLogWriter) add(ctx context.Context, rows []Grant) {
	w.mu.Lock()
	for _, g := range rows {
		w.log.Recent = append(w.log.Recent, resourceHash(g.Resource))
	}
	w.log.Count += len(rows)
	w.log.Recent = w.log.Recent[max(0, len(w.log.Recent)-releaseLogLength):]
	w.mu.Unlock()
	if w.working.Load() {
		_ = w.publisher.Flush(ctx) // the publisher retries
	}
}
