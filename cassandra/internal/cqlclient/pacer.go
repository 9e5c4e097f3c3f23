package cqlclient

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/internal/drivers/cqlerror"
	"github.com/tenure-go/tenure/internal/fencing/flow"
)

// A server or a link keeps working on a request that the client has abandoned. With a fixed timeout, a request that needs longer
// would be sent for ever, and each copy would slow the others down. The requests of a fence, a journal or a start therefore follow these rules:
//
//  1. The timeout is twice the duration of the slowest recent request, but at least the configured one. A request that has timed out
//     counts only until the next answer, so that a dead node or a lost response does not raise it for long.
//  2. A large request also gets twice the time that its bytes need at the speed of the last one. If that one has timed out, or there
//     was none, it gets the longest timeout, because an abandoned copy would keep the link busy.
//  3. The requests in flight have at most as many bytes as were answered within the last configured timeout. The others wait in
//     the client, and their timeout has not started.
//  4. From its third attempt, any work gets the longest timeout. It then succeeds if the plain driver would, however quick other requests are.
const (
	// maxTimeoutFactor bounds the timeout, as a multiple of the configured one. The driver's Timeout bounds it too.
	maxTimeoutFactor = 32
	// recentPeriod is how long a slow request counts.
	recentPeriod = 30 * time.Second
	// minPacedBytes is the size from which a request waits for room.
	minPacedBytes = 4 << 10
	// MinBytesInFlight is the room that large requests always have. A larger request runs alone.
	MinBytesInFlight = 256 << 10
)

// pacer applies those rules to the requests of one Client.
type pacer struct {
	queue *flow.Queue // It calls the pacer under its own lock, so do not use it under mu.

	mu          sync.Mutex
	slowest     pastRequest // among those that were answered
	timedOut    pastRequest
	lastLarge   pastRequest // It is zero unless the last large request was answered.
	delivered   float64     // the answered bytes, which decay by a factor of e in each configured timeout
	deliveredAt time.Time
}

// pastRequest is a request that has ended.
type pastRequest struct {
	bytes int
	took  time.Duration
	ended time.Time
}

// recentDuration returns how long the request took, or 0 if it no longer counts.
func (r pastRequest) recentDuration() time.Duration {
	if time.Since(r.ended) >= recentPeriod {
		return 0
	}
	return r.took
}

func newPacer() *pacer {
	p := &pacer{}
	p.queue = flow.NewQueue(flow.Rules{Limit: p.room, Recheck: time.Second})
	return p
}

// Paced makes one attempt at a request that sends or receives about so many bytes. timeout is the configured timeout. If ctx ends
// while the request waits for room, the outcome of the error is NotApplied.
func (c *Client) Paced(ctx context.Context, timeout time.Duration, bytes int, send func(context.Context) error) error {
	p := c.pacer
	if bytes >= minPacedBytes {
		p.decay(timeout)
		entry, err := p.queue.Start(ctx, bytes)
		if err != nil {
			return &notSentError{ContextError(ctx)}
		}
		defer entry.End()
	}
	limit := p.timeout(timeout, bytes)
	if ctx.Value(patientKey{}) != nil {
		limit = maxTimeoutFactor * timeout
	}
	attempt, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	began := time.Now()
	err := send(attempt)
	request := pastRequest{bytes: bytes, took: time.Since(began), ended: time.Now()}
	_, isServerError := cqlerror.AsServer(err)
	switch {
	case err == nil || isServerError:
		p.decay(timeout)
		p.recordAnswer(request)
	case ctx.Err() == nil && (errors.Is(err, context.DeadlineExceeded) || errors.Is(err, gocql.ErrTimeoutNoResponse)):
		p.recordTimeout(request)
		if limit > timeout { // The callers would name the configured timeout.
			return fmt.Errorf("%w within %v; check that Cassandra is up, and raise ClusterConfig.Timeout if the request needs longer", ErrNoAnswer, request.took.Round(time.Millisecond))
		}
	}
	return err
}

// RetryPaced is [Retry] for a small request, with the timeouts of Paced.
func (c *Client) RetryPaced(ctx context.Context, timeout time.Duration, send func(context.Context) error) error {
	return Retry(ctx, func(ctx context.Context) error { return c.Paced(ctx, timeout, 0, send) })
}

type patientKey struct{}

// AfterFailures returns the context for an attempt at work that has failed so many times. It applies rule 4.
func AfterFailures(ctx context.Context, failures int) context.Context {
	if failures < Attempts-1 {
		return ctx
	}
	return context.WithValue(ctx, patientKey{}, true)
}

func (p *pacer) timeout(configured time.Duration, bytes int) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	slowest := max(p.slowest.recentDuration(), p.timedOut.recentDuration())
	longest := maxTimeoutFactor * configured
	if bytes >= largeFrame {
		if p.lastLarge.bytes == 0 {
			return longest
		}
		expected := float64(p.lastLarge.took) * float64(bytes) / float64(p.lastLarge.bytes)
		slowest = max(slowest, time.Duration(expected))
	}
	return min(max(configured, 2*slowest), longest)
}

func (p *pacer) room() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return max(MinBytesInFlight, int(min(p.delivered, math.MaxInt32)))
}

// decay brings the count of answered bytes up to date.
func (p *pacer) decay(configured time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	p.delivered *= math.Exp(-float64(now.Sub(p.deliveredAt)) / float64(configured))
	p.deliveredAt = now
}

func (p *pacer) recordAnswer(r pastRequest) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.delivered += float64(r.bytes)
	if r.took >= p.slowest.recentDuration() {
		p.slowest = r
	}
	if r.bytes >= largeFrame {
		p.lastLarge = r
	}
	p.timedOut = pastRequest{}
}

func (p *pacer) recordTimeout(r pastRequest) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if r.took >= p.timedOut.recentDuration() {
		p.timedOut = r
	}
	if r.bytes >= largeFrame {
		p.lastLarge = pastRequest{}
	}
}

// Size estimates the bytes of a request with these statements.
func Size(stmts []Statement) (bytes int) {
	const perStatement, perValue = 20, 8
	for _, s := range stmts {
		bytes += perStatement + perValue*len(s.Args)
		for _, arg := range s.Args {
			switch value := arg.(type) {
			case Raw:
				bytes += len(value)
			case []byte:
				bytes += len(value)
			case string:
				bytes += len(value)
			}
		}
	}
	return bytes
}
