package lease

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/tenure-go/tenure/ownership"
)

// audit rereads this session's grants, in batches spread over AuditEvery. Only this session may change them, so a row that
// differs was edited by hand, truncated or restored, and its tenure is lost.
func (s *session) audit() {
	for {
		byBucket := map[string][]*grant{}
		for _, g := range s.listGrants() {
			byBucket[g.bucket] = append(byBucket[g.bucket], g)
		}
		var batches [][]*grant
		for _, grants := range byBucket {
			batches = slices.AppendSeq(batches, slices.Chunk(grants, s.o.limits.MaxBatch))
		}
		if len(batches) == 0 && !s.sleep(s.o.cfg.AuditEvery) {
			return
		}
		for _, batch := range batches {
			if !s.sleep(s.o.cfg.AuditEvery / time.Duration(len(batches))) {
				return
			}
			s.auditBatch(batch)
		}
	}
}

func (s *session) auditBatch(grants []*grant) {
	grants, _ = s.mismatches(s.o.store.Peek, grants)
	grants, state := s.mismatches(s.o.store.Grants, grants) // the plain read may have been stale
	for _, g := range grants {
		row := state.Rows[g.resource]
		g.driver.Lose(fmt.Errorf("%w: the row of %s names attempt %s of %q with token %d; the table was edited, truncated or restored",
			ownership.ErrRefused, g.resource, row.Attempt, row.Owner, row.Token))
	}
}

// over reports whether the tenure has ended, in which case its row may have been released.
func (g *grant) over() bool { return g.driver.Tenure().State().Terminal() }

// mismatches reads the rows of one bucket's grants, and returns the grants whose row is known to differ.
func (s *session) mismatches(read func(context.Context, string, []string) (Bucket, error), grants []*grant) ([]*grant, Bucket) {
	if grants = slices.DeleteFunc(grants, (*grant).over); len(grants) == 0 {
		return nil, Bucket{}
	}
	names := make([]string, len(grants))
	for i, g := range grants {
		names[i] = g.resource
	}
	ctx, cancel := s.o.request(s.o.background)
	defer cancel()
	state, err := read(ctx, grants[0].bucket, names)
	return slices.DeleteFunc(grants, func(g *grant) bool {
		row, known := state.Row(g.resource)
		differs := known && (row.Attempt != g.attempt || row.Session != s.id || row.Token != g.token)
		return err != nil || !differs || g.over()
	}), state
}
