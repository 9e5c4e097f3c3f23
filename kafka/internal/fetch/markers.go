package fetch

import (
	"fmt"
	"slices"
	"time"

	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

// MarkerWait delays the first start after a takeover until the previous owner's output is readable, for Work that restores
// state from it. The brokers write a transaction's markers in parallel, so the offset can be stable before the output is.
// A takeover waits only for the partition's own transactional id, and any id of the group may have been the carrier.
//
// The wait has a limit, because it includes other partitions' transactions, whose output may be unavailable for long.
// Only startLoop uses it.
type MarkerWait struct {
	Limit  time.Duration
	began  time.Time
	listed bool
	ending []txnclient.Transaction // Those that every list so far has had. A busy id is in most lists, with another one each time.
}

// check returns a transient error while the start must wait. Call it only when the partition's offset is stable.
func (m *MarkerWait) check(listEnding func() ([]txnclient.Transaction, error)) error {
	if m.began.IsZero() {
		m.began = time.Now()
	}
	if m.listed && len(m.ending) == 0 || time.Since(m.began) >= m.Limit {
		return nil
	}
	ending, err := listEnding()
	if txnclient.Classify(err) == txnclient.Transient { // A cluster that refuses the request gives an empty list.
		return err
	}
	if !m.listed {
		m.listed = true
		m.ending = slices.Clone(ending)
	}
	m.ending = slices.DeleteFunc(m.ending, func(t txnclient.Transaction) bool { return !slices.ContainsFunc(ending, t.MayBe) })
	if len(m.ending) > 0 {
		return fmt.Errorf("waiting up to %v for the brokers to end the transaction of %q; check the leaders of the output topics", m.Limit, m.ending[0].ID)
	}
	return nil
}

// warnIfListRefused reports once that takeovers cannot wait.
func (f *Fetcher) warnIfListRefused(s *Stream, err error) {
	if txnclient.Classify(err) == txnclient.Rejected && !f.listRefused {
		f.listRefused = true
		s.cfg.Report(ownership.TroubleConfig, fmt.Errorf("not checked: whether the previous owner's output is readable when Work starts: %w", err))
	}
}
