package cqlclient

import (
	"cmp"
	"context"
	"iter"
	"time"

	"github.com/gocql/gocql"
)

const scanPageSize = 1000

// Scan yields the rows of a SELECT at quorum, and holds one page in memory. timeout bounds each request.
func Scan[R any](ctx context.Context, c *Client, timeout time.Duration, to Destinations[R], s Statement) iter.Seq2[R, error] {
	type page struct {
		rows []R
		next []byte
	}
	return func(yield func(R, error) bool) {
		var p page
		for more := true; more; more = len(p.next) > 0 {
			state := p.next
			err := Retry(ctx, timeout, func(ctx context.Context) (err error) {
				p, err = send(ctx, Route{}, func(ctx context.Context) (page, error) {
					rows := c.session.Query(s.CQL, s.Args...).WithContext(ctx).Consistency(c.Quorum).RetryPolicy(nil).
						PageSize(cmp.Or(s.PageSize, scanPageSize)).PageState(state).NoSkipMetadata().Iter()
					result, err := scanRows(rows, to, false)
					return page{result.Rows, rows.PageState()}, err
				})
				return err
			})
			if err != nil {
				var none R
				yield(none, err)
				return
			}
			for _, row := range p.rows {
				if !yield(row, nil) {
					return
				}
			}
		}
	}
}

// repairPageSize is small because the server repairs a page's rows one partition at a time.
const repairPageSize = 200

// ReadFromAllReplicas makes one attempt to read a page at consistency ALL, and discards its rows. The paging state is empty for the
// first page and after the last. It leaves the coordinator to the user's host policy, so that a failure does not count against that node.
func (c *Client) ReadFromAllReplicas(ctx context.Context, s Statement, state []byte) (next []byte, _ error) {
	return interruptible(ctx, func(ctx context.Context) ([]byte, error) {
		rows := c.session.Query(s.CQL, s.Args...).WithContext(ctx).Consistency(gocql.All).RetryPolicy(nil).
			PageSize(repairPageSize).PageState(state).Iter()
		return rows.PageState(), rows.Close()
	})
}
