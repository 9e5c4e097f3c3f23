package kafka

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/retry"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/ownership"
)

// recoverLogLoop replaces the claims log whenever it is truncated, recreated or unreadable. Tenures are
// Suspect until a new log is open, whatever the proofs say. They are then lost and claimed again with
// higher tokens.
func (o *Ownership) recoverLogLoop(ctx context.Context) {
	for {
		o.mu.Lock()
		log := o.log
		o.mu.Unlock()
		select {
		case <-ctx.Done():
			return
		case <-log.Done:
		}
		known, cause := log.Failure()
		if ctx.Err() != nil {
			return
		}
		o.suspendTenures(cause)
		log.Close()
		if !o.reopenLog(ctx, known, cause) {
			return
		}
	}
}

func (o *Ownership) suspendTenures(cause error) {
	o.confirmMu.Lock()
	defer o.confirmMu.Unlock()
	o.mu.Lock()
	o.log, o.logErr = nil, cause
	grants := o.grants()
	o.mu.Unlock()
	for _, g := range grants {
		g.driver.Doubt(cause)
	}
	o.wakeWatchers()
}

// reopenLog retries until it has opened a new log, and then ends the tenures of the old one. It returns
// false if ctx ends first.
func (o *Ownership) reopenLog(ctx context.Context, known ownership.Token, cause error) bool {
	began, backoff := o.clock.Now(), retry.Backoff{Min: 100 * time.Millisecond, Max: min(time.Second, o.timing.RenewEvery)}
	for try := 1; ; try++ {
		log, err := openLog(ctx, o.cfg, known, o.onLogRecord, o.opts...)
		if err == nil {
			o.mu.Lock()
			o.setLog(log)
			grants := o.grants()
			o.mu.Unlock()
			for _, g := range grants {
				if g.log != log {
					o.lose(g, fmt.Errorf("%w: %w", errTokenObsolete, cause))
				}
			}
			o.wakeWatchers()
			o.reconcileNow.Notify()
			return true
		}
		if ctx.Err() != nil {
			return false
		}
		o.reportTrouble(ownership.TroubleEvent{Resource: o.cfg.ClaimsTopic, Attempt: try, Waited: o.clock.Now().Sub(began), Err: errors.Join(err, cause)})
		if backoff.Wait(ctx) != nil {
			return false
		}
	}
}

// currentLog returns the open claims log, or an error while it is being reopened.
func (o *Ownership) currentLog() (*claimlog.Log, error) {
	if o.queue != nil {
		return o.queue.Log()
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.log == nil {
		return nil, fmt.Errorf("the claims log is being reopened: %w", o.logErr)
	}
	return o.log, nil
}

// setLog installs an open log. The caller holds mu.
func (o *Ownership) setLog(l *claimlog.Log) {
	o.log, o.logErr = l, nil
	_, _ = hex.Decode(o.topicID[:], []byte(l.TopicID))
}

// openLog opens the claims log so that its tokens exceed both known and Config.TokenFloor.
func openLog(ctx context.Context, cfg Config, known ownership.Token, onChange func(claimlog.Change), opts ...kgo.Opt) (*claimlog.Log, error) {
	return claimlog.Open(ctx, claimlog.Config{
		Topic: cfg.ClaimsTopic, Group: cfg.Group, Timing: cfg.Timing, Client: opts, Floor: max(known, cfg.TokenFloor), OnChange: onChange,
		Queue: cfg.queueMode(),
		CheckTopic: func(ctx context.Context, admin *kadm.Client) (string, error) {
			var r Report
			id, err := r.inspectClaimsTopic(ctx, admin, cfg)
			return id, errors.Join(err, r.Err())
		},
	})
}
