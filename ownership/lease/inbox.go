package lease

import (
	"context"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/hint"
	"github.com/tenure-go/tenure/internal/base/retry"
)

// A process that waits for several holders polls one inbox instead of each of them:
//
//   - It subscribes to each holder's session with a hint.
//   - The holder reads its subscribers now and then, and keeps a copy of its release log in each one's inbox.
//   - The copy expires, and is withdrawn when the session is in doubt. Without a copy the waiter polls the holder, as it
//     does for a holder that knows nothing of inboxes.
const (
	// inboxMinHolders is the number of holders at which a process subscribes.
	inboxMinHolders = 3
	subscriptionTTL = 10 * time.Minute
)

// subscribe asks the poller's holder for its release log, if that saves requests. It reports whether it did. A Watch alone
// never subscribes, because an observer must not write.
func (p *poller) subscribe(ctx context.Context, o *Ownership) bool {
	var wanted bool
	p.each(o, func(w *waiter) {
		wanted = wanted || !w.watches() && len(o.pollers.bySession) >= inboxMinHolders
	})
	if !wanted || !o.tickets.available() {
		return false
	}
	h := hint.Hint{
		Scope: hint.SubscribersScope(p.session.String()), Key: o.owner.Nonce, Value: hint.SubscriptionFormat,
		Version: time.Now().UnixMicro(), TTL: subscriptionTTL,
	}
	if !o.tickets.send(ctx, h.Scope, func(ctx context.Context) error { return o.hints.PutHint(ctx, h) }) {
		return false
	}
	ps := &o.pollers
	ps.mu.Lock()
	defer ps.mu.Unlock()
	p.subscribed = true
	if !ps.pollingInbox {
		ps.pollingInbox = true
		o.goroutines.Go(func() { ps.pollInbox(o) })
	}
	return true
}

// pollInbox runs while any poller is subscribed.
func (ps *pollers) pollInbox(o *Ownership) {
	failures := 0
	for interval := o.logPollEvery(); retry.Sleep(o.closing, retry.Jitter(interval)) == nil; {
		ctx, cancel := o.request(o.closing)
		logs, err := o.hints.Hints(ctx, hint.InboxScope(o.owner.Nonce))
		cancel()
		if err == nil {
			failures = 0
		} else {
			failures++
			logs = nil
		}
		if failures > 0 && failures < maxLogFailures {
			continue
		}
		subscribed, notified := ps.deliverInbox(logs)
		if !subscribed {
			return
		}
		interval = o.logPollEvery()
		if !notified {
			interval = o.sessionPollEvery()
		}
	}
}

// deliverInbox passes each holder's log to its waiters. It reports whether any poller is subscribed, and whether any
// holder has a log in the inbox.
func (ps *pollers) deliverInbox(logs map[string]string) (subscribed, notified bool) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for _, p := range ps.bySession {
		if !p.subscribed {
			continue
		}
		subscribed = true
		wasNotified := p.notified
		if text := logs[p.session.String()]; text != p.inboxText {
			p.inboxText = text
			p.inboxLog, p.notified = decodeReleaseLog(text)
		}
		if p.notified || wasNotified {
			p.deliver(p.inboxLog, p.notified)
		}
		notified = notified || p.notified
	}
	ps.pollingInbox = subscribed
	return subscribed, notified
}
