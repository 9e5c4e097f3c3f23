package cqlclient

import (
	"context"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/internal/drivers/cqldriver"
)

// Unset is the value that leaves its column unchanged.
var Unset = gocql.UnsetValue

// Write sends unconditional statements once, at quorum. Several go as one unlogged batch.
func (c *Client) Write(ctx context.Context, r Route, stmts ...Statement) error {
	_, err := sendWrite(ctx, c, r, func(ctx context.Context) (struct{}, error) {
		if len(stmts) > 1 {
			defer c.prepareBatch(ctx, r, stmts)()
			return struct{}{}, c.session.ExecuteBatch(c.newBatch(ctx, stmts))
		}
		return struct{}{}, c.session.Query(stmts[0].CQL, stmts[0].Args...).WithContext(ctx).Consistency(c.Quorum).RetryPolicy(cqldriver.NoRetry).Exec()
	})
	return err
}
