package lease

import (
	"context"
	"time"

	"github.com/tenure-go/tenure/ownership"
)

// A claim's token exceeds its bucket's fence, and the store checks that fence. So no clock can lower a token.
//
// A store can lose its latest writes, or all of them. On a timedStore a token therefore also exceeds the time in Unix microseconds. A
// claim takes longer than a microsecond, so tokens stay close to that time, and a later claim exceeds the lost ones without
// knowing them.

// timedStore is a [Store] whose tokens follow the time. The tokens of any other store count from 1.
type timedStore interface {
	// TokenTime returns the current time, or an earlier one. A later one would stay in the fence, and a loss before that time would lower the tokens.
	TokenTime(ctx context.Context, bucket string) (time.Time, error)
}

// nextToken returns the token for a claim on a locked bucket (model rules TokenAboveFence and TokenFromTime).
func (o *Ownership) nextToken(ctx context.Context, b *bucket) (ownership.Token, error) {
	known := max(b.fence, b.highest, o.cfg.TokenFloor)
	store, ok := o.store.(timedStore)
	if !ok {
		return known + 1, nil
	}
	ctx, cancel := o.request(ctx)
	defer cancel()
	now, err := store.TokenTime(ctx, b.name)
	if err != nil {
		return 0, err
	}
	return max(known, ownership.Token(now.UnixMicro())) + 1, nil
}
