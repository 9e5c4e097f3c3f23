package slow

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

// crowd is the number of processes that do the same thing at once.
const crowd = 20

// electionLimit is the time in which a crowd must have a leader, at the regional round trip.
const electionLimit = 10 * time.Second

// An election counts how often a candidate for its resource has started to lead.
type election struct {
	resource   string
	leaders    atomic.Int64
	ctx        context.Context
	cancel     context.CancelFunc
	candidates sync.WaitGroup
}

func newElection(f *fixture) *election {
	e := &election{resource: uniqueName("leader")}
	e.ctx, e.cancel = context.WithCancel(f.ctx)
	return e
}

func (e *election) enter(candidates ...*process) {
	for _, p := range candidates {
		e.candidates.Add(1)
		p.background(func(context.Context) error {
			defer e.candidates.Done()
			err := ownership.Run(e.ctx, p.db, e.resource, e.lead)
			if e.ctx.Err() != nil {
				return nil
			}
			return err
		})
	}
}

// end returns when all candidates have withdrawn.
func (e *election) end() {
	e.cancel()
	e.candidates.Wait()
}

func (e *election) lead(ctx context.Context, _ *ownership.Tenure) error {
	e.leaders.Add(1)
	<-ctx.Done()
	return nil
}

func (e *election) hasLeader() bool    { return e.leaders.Load() >= 1 }
func (e *election) hasSuccessor() bool { return e.leaders.Load() >= 2 }

// elect returns the longest time in which n simultaneous candidates have a leader. It holds several elections, because a
// candidate that happens to be ahead of the others meets no contention.
func elect(f *fixture, n int, limit time.Duration) wait {
	const elections = 3
	defer f.stop()
	candidates := f.openProcesses(n)
	var longest wait
	for range elections {
		e := newElection(f)
		began := time.Now()
		e.enter(candidates...)
		elected := waitFor(began, limit, e.hasLeader)
		if !elected.happened {
			return elected
		}
		if elected.took > longest.took {
			longest = elected
		}
		e.end()
	}
	return longest
}

// electPlain holds one election with INSERT IF NOT EXISTS, which each candidate repeats until it gets an answer.
func electPlain(f *fixture, n int, limit time.Duration) wait {
	defer f.stop()
	candidates := make([]*plainProcess, n)
	errs := together(n, func(i int) (err error) {
		candidates[i], err = f.connectPlain(nil)
		return err
	})
	testutil.Must(f.t, errors.Join(errs...))

	resource := uniqueName("leader")
	var elected atomic.Bool
	began := time.Now()
	for i, p := range candidates {
		f.background(func(ctx context.Context) error {
			return repeat(ctx, func() error {
				won, err := p.claim(ctx, resource, int64(i+1))
				if won {
					elected.Store(true)
				}
				return err
			})
		})
	}
	return waitFor(began, limit, elected.Load)
}
