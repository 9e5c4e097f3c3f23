package cqlclient

import (
	"context"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
)

// InsertOnce sends an INSERT with IF NOT EXISTS that many processes may send at once. Their Paxos rounds can time each other out.
//
// After a timeout, InsertOnce pauses as a retry.Contention says, and polls with exists meanwhile. It returns nil as soon as the row
// exists, whoever has written it, and gives up after SchemaTimeout. It retries other errors as [Retry] does.
func InsertOnce(ctx context.Context, c *Client, r Route, insert Statement, exists func(context.Context) bool) error {
	contention := retry.Contention{Max: SchemaTimeout / 2}
	var timeout error // The last attempt has ended with this timeout.
	attempt := func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, SchemaTimeout)
		defer cancel()
		began := time.Now()
		_, err := CAS(ctx, c, r, noColumns, insert)
		timeout = nil
		if IsTimeout(err) {
			contention.Failed(began)
			timeout = err
			return nil
		}
		return err
	}
	polling, cancel := context.WithTimeout(ctx, SchemaTimeout)
	defer cancel()
	for backoff := NewBackoff(); ; {
		if contention.Due() {
			if err := Retry(ctx, attempt); timeout == nil {
				return err
			}
		}
		if exists(polling) {
			return nil
		}
		if retry.Sleep(polling, contention.Shorten(backoff.Next())) != nil {
			return timeout
		}
	}
}
