package sinkrun

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/internal/records/blame"
	"github.com/tenure-go/tenure/ownership"
)

// Reject rejects a record that cannot be written, and reports it to the hooks. before is the count at the record. commit calls
// Config.Reject, and stores its result with the new count. An error blocks the partition at the record.
func (s *Sink) Reject(t *ownership.Tenure, r *kgo.Record, cause error, before blame.Count, commit func(blame.Count) error) error {
	after, err := s.Limit.AfterRejection(before, t.Resource(), r, cause)
	if err != nil {
		return err
	}
	if err := commit(after); errors.Is(err, cause) {
		return blame.OnRecord(r, err)
	} else if err != nil {
		return blame.OnRecord(r, errors.Join(err, cause))
	}
	s.Progress(t)
	hookutil.Report(s.Kafka.Hooks, blame.Rejection(t, r, cause))
	return nil
}

// StoredRejections returns the count in the stored position.
func StoredRejections(store Store) blame.Count {
	if stored, _ := store.Position(); stored != nil {
		return stored.Rejections
	}
	return blame.Count{}
}
