package cassandra

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
)

// dryRun has the server validate mutations without executing them. A committed mutation that the server refuses would
// block its journal, and only the server knows all the rules for keys, values, JSON, TTLs, permissions and guardrails.
//
// The coordinator builds all mutations of a batch, in order, before it sends any. So a batch that ends with an invalid
// statement changes nothing, and fails with that statement's error only if the others are valid.
type dryRun struct {
	sentinel cqlclient.Statement // has a negative TTL, chosen at random so that no user's value can imitate its error
	refusal  string              // the server's error for it
}

var errDryRunAccepted = &cqlclient.InvalidError{Err: errors.New("the server accepts a negative TTL, so the journal cannot validate writes on it; use Fence")}

// calibrateDryRun learns how the server refuses the sentinel.
func (j *Journal) calibrateDryRun(ctx context.Context) error {
	j.dryRun.sentinel = cqlclient.Statement{CQL: j.texts.invalid, Args: []any{-1<<30 - rand.N(1<<30)}}
	err := cqlclient.Retry(ctx, j.log.cfg.RequestTimeout, func(ctx context.Context) error {
		return j.log.client.Write(ctx, cqlclient.Route{}, j.dryRun.sentinel, j.dryRun.sentinel)
	})
	switch {
	case err == nil:
		return errDryRunAccepted
	case cqlclient.CauseOf(err) != cqlclient.CauseStatement || !strings.Contains(err.Error(), "TTL"):
		return j.log.explain(ctx, err)
	}
	j.dryRun.refusal = err.Error()
	return nil
}

// validate returns nil if the server would accept all mutations of the calls.
func (w *JournalWriter) validate(ctx context.Context, calls []*call) error {
	var stmts []cqlclient.Statement
	timestamp := w.nextTimestamp()
	for _, c := range calls {
		for _, m := range c.Value.bound {
			stmts = append(stmts, mutation{m}.at(timestamp))
		}
	}
	if len(stmts) == 0 {
		return nil
	}
	switch err := w.j.send(ctx, w.log.route, append(stmts, w.j.dryRun.sentinel)...); {
	case err == nil:
		return errDryRunAccepted
	case err.Error() == w.j.dryRun.refusal:
		return nil
	default:
		return fmt.Errorf("validating the statements for %.200s: %w", tablesOf(calls), w.j.log.explain(ctx, err))
	}
}

// tablesOf lists the tables that the calls write.
func tablesOf(calls []*call) string {
	var names []string
	for _, c := range calls {
		for _, m := range c.Value.bound {
			names = append(names, m.Target.String())
		}
	}
	slices.Sort(names)
	return strings.Join(slices.Compact(names), ", ")
}
