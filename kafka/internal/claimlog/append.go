package claimlog

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/ownership"
)

// Claim is a claim that was read back.
type Claim struct {
	Resource, Attempt string
	Token             ownership.Token
}

// Claim appends a claim for each resource and returns those that were read back: all of them, unless there
// is an error. After a failed append, a claim is retried under a new attempt id. The first
// may still be appended, but an orphaned claim is harmless.
func (l *Log) Claim(ctx context.Context, owner ownership.Owner, member string, generation int32, resources []string) ([]Claim, error) {
	var granted []Claim
	for {
		records := make([]Record, len(resources))
		tokens := make([]chan ownership.Token, len(resources))
		l.mu.Lock()
		for i, resource := range resources {
			records[i] = Record{Kind: KindClaim, Resource: resource, Attempt: newNonce(), Owner: owner.String(), member: member, generation: generation}
			tokens[i] = make(chan ownership.Token, 1)
			l.waiting[records[i].Attempt] = tokens[i]
		}
		l.mu.Unlock()
		_, err := l.append(ctx, records...)
		var left []string
		for i, r := range records {
			token := l.awaitToken(ctx, tokens[i], err)
			if token == 0 {
				l.mu.Lock()
				delete(l.waiting, r.Attempt)
				l.mu.Unlock()
				left = append(left, r.Resource)
				continue
			}
			granted = append(granted, Claim{r.Resource, r.Attempt, token})
		}
		l.mu.Lock()
		logErr := l.err
		l.mu.Unlock()
		switch {
		case logErr != nil: // Claims from an invalid log do not count.
			return nil, logErr
		case len(left) == 0:
			return granted, nil
		case Permanent(err) || errors.Is(err, ownership.ErrInvalid):
			return granted, err
		case ctx.Err() != nil:
			return granted, fmt.Errorf("%w: %d of %d claims were not read back: %w", ownership.ErrUnknown, len(left), len(left)+len(granted), errors.Join(context.Cause(ctx), err))
		}
		resources = left
		if err != nil {
			_ = retry.Sleep(ctx, 50*time.Millisecond) // The next iteration handles cancellation.
		}
	}
}

// EndedBefore returns the token of the claim before c, if the log showed the end of its tenure before c. Otherwise it returns 0.
func (l *Log) EndedBefore(c Claim) ownership.Token {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s := l.state.resources[c.Resource]; s != nil && s.claim.token == c.Token {
		return s.claim.ended
	}
	return 0
}

// awaitToken returns the token that was read back, or 0. After a failed append it does not wait.
func (l *Log) awaitToken(ctx context.Context, readBack chan ownership.Token, failed error) ownership.Token {
	if failed == nil {
		select {
		case token := <-readBack:
			return token
		case <-l.Done:
		case <-ctx.Done():
		}
	}
	select {
	case token := <-readBack:
		return token
	default:
		return 0
	}
}

// Publish appends records and waits until the reader has applied them.
func (l *Log) Publish(ctx context.Context, records ...Record) error {
	appended, err := l.append(ctx, records...)
	if err != nil {
		return err
	}
	return l.readTo(ctx, appended[len(appended)-1].Offset+1)
}

// append produces records. After an error, any of them may or may not be appended.
func (l *Log) append(ctx context.Context, records ...Record) ([]*kgo.Record, error) {
	list := make([]*kgo.Record, len(records))
	for i, r := range records {
		if err := r.validate(); err != nil {
			return nil, err
		}
		key, value := r.encode()
		list[i] = &kgo.Record{Topic: l.topic, Partition: 0, Key: key, Value: value}
	}
	if err := l.produce(ctx, list); err != nil {
		return nil, err
	}
	return list, nil
}

// sendBatch takes no caller's context. When a record's context ends, kgo closes the connection and fails the buffered records of other
// callers, whose retries would add to the load of a slow broker. So all records have the same timeout.
func (l *Log) sendBatch(records []*kgo.Record) kgo.ProduceResults {
	ctx, cancel := context.WithTimeout(l.cl.Context(), l.appendTimeout)
	defer cancel()
	return l.cl.ProduceSync(ctx, records...)
}

// produce appends encoded records, and explains a failure.
func (l *Log) produce(ctx context.Context, list []*kgo.Record) error {
	err := l.batches.produce(ctx, list)
	// The cause of a cancellation can be permanent too. ProducerID would then leave a goroutine behind the request in flight.
	if Permanent(err) && ctx.Err() == nil {
		// kgo caches a rejected InitProducerID for ever, so the log must be reopened. That happens before the
		// first append, so no tenure is affected.
		if _, _, refused := l.cl.ProducerID(ctx); Permanent(refused) {
			l.stop(fmt.Errorf("%w: InitProducerID was rejected: %w", ErrLogInvalid, kclient.WithACL(refused, l.writeACL())))
		}
	}
	if err != nil {
		return fmt.Errorf("appending to the claims log: %w", kclient.WithACL(err, l.writeACL()))
	}
	return nil
}

// Permanent reports whether a retry cannot help.
func Permanent(err error) bool {
	refused := err != nil && !kclient.IsOutage(err)
	return refused || errors.Is(err, ErrLogInvalid) || errors.Is(err, ownership.ErrClosed) || errors.Is(err, kerr.UnknownTopicID)
}

func (l *Log) writeACL() string { return "Write on topic " + l.topic }
