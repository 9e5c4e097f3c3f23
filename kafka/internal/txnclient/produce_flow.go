package txnclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/base/retry"
)

// sendData sends a Produce request when the Window and the broker's quota allow it. A request that exceeds the Window gets more
// time. A timeout halves the Window, so the retry of a large batch gets twice as long.
func (c *Client) sendData(ctx context.Context, broker int32, req produceRequest, bytes int) (*kmsg.ProduceResponse, error) {
	if err := c.awaitThrottle(ctx, broker); err != nil {
		return nil, err
	}
	transfer, err := c.Window.Start(ctx, bytes)
	if err != nil {
		return nil, err
	}
	defer transfer.End()
	req.expected = 2 * c.Window.Expected(transfer)
	var written atomic.Pointer[time.Time]
	written.Store(new(time.Now()))
	req.onWrite = func() { written.Store(new(time.Now())) }

	response, err := c.producer.Broker(int(broker)).Request(ctx, req)
	sent := *written.Load()
	if errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.DeadlineExceeded) {
		c.Window.Refuse(bytes)
		c.Kgo.ForceMetadataRefresh() // The broker may be a coordinator too.
		err = fmt.Errorf("no response to %d bytes within %v; check broker %d, its replicas and the link to it: %w",
			bytes, time.Since(sent).Round(time.Millisecond), broker, err)
	}
	if err != nil {
		return nil, WrapError("Produce", err)
	}
	resp := response.(*kmsg.ProduceResponse)
	c.lastProduced.Store(new(time.Now()))
	if !c.throttleEnd(broker).After(sent) {
		c.Window.Delivered(transfer, bytes, time.Since(sent))
	}
	c.RecordThrottle(broker, time.Duration(resp.ThrottleMillis)*time.Millisecond)
	return resp, nil
}

// IsProducing reports whether a broker has recently answered a Produce request. That tells a slow link from an outage.
func (c *Client) IsProducing() bool {
	last := c.lastProduced.Load()
	return last != nil && time.Since(*last) < 2*c.Timeout
}

// Capacity returns the uncompressed size of the records that the link delivers in the given time.
func (c *Client) Capacity(d time.Duration) int {
	compression := cmp.Or(c.compression.Load(), new(1.0))
	return int(min(c.Window.BytesIn(d)*(*compression), math.MaxInt32))
}

func (c *Client) measureCompression(batches []*Batch) {
	var uncompressed, sent int
	for _, b := range batches {
		uncompressed += b.Bytes
		sent += len(b.raw)
	}
	c.compression.Store(new(float64(uncompressed) / float64(sent)))
}

// BatchLimit returns the uncompressed size that a topic's batches must not exceed, which is at most limit.
func (c *Client) BatchLimit(topic string, limit int) int {
	return c.History.BatchLimit(topic, c.fitToLink(limit))
}

// SmallestBatchLimit returns the lowest BatchLimit of any topic.
func (c *Client) SmallestBatchLimit(limit int) int {
	return c.History.smallestBatchLimit(c.fitToLink(limit))
}

func (c *Client) fitToLink(limit int) int {
	if c.Window.Slow() {
		return min(limit, c.Capacity(c.Timeout/4/maxPipelined))
	}
	return limit
}

// A broker whose quota is exceeded appends the batch, responds at once, and then reads nothing from the connection for the
// throttle time (KIP-219). That time does not count towards the timeout of a request.

// QuotaMemory is how long a quota is assumed to last.
const QuotaMemory = time.Minute

// RecordThrottle records the throttle time of a broker's Produce response.
func (c *Client) RecordThrottle(broker int32, delay time.Duration) {
	if delay <= 0 {
		return
	}
	c.throttledUntil.Store(broker, time.Now().Add(delay))
	if c.OnThrottle != nil {
		c.OnThrottle(broker, delay)
	}
}

func (c *Client) throttleEnd(broker int32) time.Time {
	entry, _ := c.throttledUntil.Load(broker)
	end, _ := entry.(time.Time)
	return end
}

// LastThrottleEnd returns when the last throttle time of any broker ends or has ended. It is zero if no broker has throttled the client.
func (c *Client) LastThrottleEnd() time.Time {
	var last time.Time
	for _, entry := range c.throttledUntil.Range {
		if end := entry.(time.Time); end.After(last) {
			last = end
		}
	}
	return last
}

func (c *Client) hasQuota(broker int32) bool { return time.Since(c.throttleEnd(broker)) < QuotaMemory }

// awaitThrottle waits for a time that later responses can move.
func (c *Client) awaitThrottle(ctx context.Context, broker int32) error {
	for time.Now().Before(c.throttleEnd(broker)) {
		if err := retry.Sleep(ctx, time.Until(c.throttleEnd(broker))); err != nil {
			return err
		}
	}
	return nil
}
