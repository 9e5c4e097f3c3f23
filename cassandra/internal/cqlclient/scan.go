package cqlclient

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"strings"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/internal/drivers/cqldriver"
)

// ScanPageSize is the default number of rows in a page of Scan.
const ScanPageSize = 1000

// Scan yields the rows of a SELECT at quorum, and holds one page in memory. timeout is that of [Client.RetryPaced].
func Scan[R any](ctx context.Context, c *Client, timeout time.Duration, to Destinations[R], s Statement) iter.Seq2[R, error] {
	s.PageSize = cmp.Or(s.PageSize, ScanPageSize)
	read := func(ctx context.Context, q *gocql.Query) (page[R], error) {
		return send(ctx, Route{}, func(ctx context.Context) (page[R], error) {
			rows := q.WithContext(ctx).Consistency(c.Quorum).NoSkipMetadata().Iter()
			result, err := scanRows(rows, to, false)
			return page[R]{result.Rows, rows.PageState()}, err
		})
	}
	return func(yield func(R, error) bool) {
		var p page[R]
		for at := new(Cursor); at != nil; at = at.after(p.next) {
			err := c.RetryPaced(ctx, timeout, func(ctx context.Context) (err error) {
				p, err = readPage(ctx, c, s, at, read)
				if isReadTimeout(err) {
					at.narrow(s)
				}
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

// ReadFromAllReplicas makes one attempt to read a page at consistency ALL, and discards its rows. The position is nil for the
// first page and after the last. After an error, next is the position for another attempt. It leaves the coordinator to the user's
// host policy, so that a failure does not count against that node.
func (c *Client) ReadFromAllReplicas(ctx context.Context, s Statement, from *Cursor) (next *Cursor, _ error) {
	s.PageSize = repairPageSize
	at := OrZero(from)
	p, err := readPage(ctx, c, s, &at, func(ctx context.Context, q *gocql.Query) (page[struct{}], error) {
		return interruptible(ctx, func(ctx context.Context) (page[struct{}], error) {
			rows := q.WithContext(ctx).Consistency(gocql.All).Iter()
			return page[struct{}]{next: rows.PageState()}, rows.Close()
		})
	})
	if err != nil {
		return &at, err
	}
	return at.after(p.next), nil
}

type page[R any] struct {
	rows []R
	next []byte // the paging state
}

// readPage reads the page at a cursor. While the server refuses it for its size or its tombstones, readPage asks for less.
func readPage[R any](ctx context.Context, c *Client, s Statement, at *Cursor, read func(context.Context, *gocql.Query) (page[R], error)) (page[R], error) {
	for {
		size := s.PageSize
		if limit := int(c.maxPageSize.Load()); limit > 0 {
			size = min(size, limit)
		}
		part := at.restrict(s)
		p, err := read(ctx, c.session.Query(part.CQL, part.Args...).RetryPolicy(cqldriver.NoRetry).PageSize(size).PageState(at.page))
		switch {
		case size > 1 && RefusesPageSize(err):
			c.maxPageSize.Store(int64(size / 2))
		case CauseOf(err) == CauseTombstones && at.narrow(s):
		default:
			return p, err
		}
	}
}

// RefusesPageSize reports whether a page exceeded page_size_fail_threshold. That guardrail ignores a read without paging.
func RefusesPageSize(err error) bool {
	return err != nil && strings.Contains(err.Error(), "Guardrail page_size violated")
}

func isReadTimeout(err error) bool {
	_, onServer := errors.AsType[*gocql.RequestErrReadTimeout](err)
	return onServer || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, gocql.ErrTimeoutNoResponse)
}
