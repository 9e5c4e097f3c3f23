package lockqueue

import (
	"context"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
)

// maxRemovalBatch keeps one batch of tombstones well within a request's timeout.
const maxRemovalBatch = 2000

// removeLoop appends a tombstone for each queued key, until the Member has closed. A key is never wanted again, so
// repeated and late tombstones are harmless.
func (m *Member) removeLoop() {
	failures := m.NewTrouble(m.cfg.Group, m.timing.RenewEvery)
	backoff := retry.Backoff{Min: 50 * time.Millisecond, Max: m.timing.RequestTimeout / 2}
	m.removals.Run(m.Background(), maxRemovalBatch, backoff, func(ctx context.Context, keys []string) error {
		err := m.remove(ctx, keys)
		failures.Note(err)
		return err
	})
}

func (m *Member) remove(ctx context.Context, keys []string) error {
	log, err := m.Log()
	if err == nil {
		ctx, cancel := m.Timeout().Requests(ctx, 4)
		defer cancel()
		err = log.Remove(ctx, keys)
	}
	if err != nil {
		return fmt.Errorf("removing %d records from the claims log: %w", len(keys), err)
	}
	return nil
}
