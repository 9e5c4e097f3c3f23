package kafka

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/ownership"
)

// followLog waits for the end of the log: it was truncated, recreated, or cannot be
// read. Then every tenure is in doubt, and no proof of membership changes that, until
// a new log has been opened in its place, with the highest token known. What was
// claimed in the old log is lost, and claimed anew under higher tokens.
func (o *Ownership) followLog(ctx context.Context) {
	for {
		o.mu.Lock()
		log := o.log
		o.mu.Unlock()
		select {
		case <-ctx.Done():
			return
		case <-log.done:
		}
		known, why := log.over()
		if ctx.Err() != nil {
			return
		}
		o.doubtAll(why)
		log.close()
		if !o.reopen(ctx, known, why) {
			return
		}
	}
}

// doubtAll puts every tenure in doubt.
func (o *Ownership) doubtAll(why error) {
	o.confirming.Lock()
	defer o.confirming.Unlock()
	o.mu.Lock()
	o.log, o.doubt = nil, why
	grants := o.grants()
	o.mu.Unlock()
	for _, g := range grants {
		g.driver.Doubt(why)
	}
	o.wakeWatchers()
}

// reopen opens a new log, however long that takes, and ends what was claimed in the
// old one.
func (o *Ownership) reopen(ctx context.Context, known ownership.Token, why error) bool {
	began := o.clock.Now()
	for try := 1; ; try++ {
		log, err := openLog(ctx, o.cfg, known, o.logChanged, o.opts...)
		if err == nil {
			o.mu.Lock()
			o.setLog(log)
			grants := o.grants()
			o.mu.Unlock()
			for _, g := range grants {
				if g.log != log {
					o.lose(g, fmt.Errorf("%w: %w", errAnew, why))
				}
			}
			o.wakeWatchers()
			o.tendBell.ring()
			return true
		}
		if ctx.Err() != nil {
			return false
		}
		o.trouble(ownership.TroubleEvent{Resource: o.cfg.ClaimsTopic, Attempt: try, Waited: o.clock.Now().Sub(began), Err: errors.Join(err, why)})
		if pause(ctx, min(o.timing.RenewEvery, time.Duration(try)*100*time.Millisecond)) != nil {
			return false
		}
	}
}

// currentLog returns the open claims log, or an error while it is being reopened.
func (o *Ownership) currentLog() (*claimsLog, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.log == nil {
		return nil, fmt.Errorf("the claims log is being reopened: %w", o.doubt)
	}
	return o.log, nil
}
