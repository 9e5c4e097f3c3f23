package partition

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/blame"
	"github.com/tenure-go/tenure/internal/sinkctl"
)

// Rejecter decides whether a bad record is rejected or blocks its partition.
type Rejecter struct {
	*blame.Limit
	Group string
	// Config is the name of the user's configuration. Field is the name of its field that enables rejections.
	Config, Field string
	Enabled       bool
}

// Allow returns the count to store with the rejection of a record, or the error that blocks the partition there.
func (j Rejecter) Allow(partition string, r *kgo.Record, cause error, before blame.Count) (blame.Count, error) {
	block := func(err error, remedy string) error {
		return blame.OnRecord(r, fmt.Errorf("%w; fix the cause, %s, or run: %s", err, remedy, sinkctl.SkipCommand(j.Group, partition, r.Offset)))
	}
	if !j.Enabled {
		return before, block(cause, fmt.Sprintf("set %s.%s to skip such records", j.Config, j.Field))
	}
	after, err := j.AfterRejection(before, cause)
	if err != nil {
		return before, block(err, fmt.Sprintf("wrap the errors of bad records with ErrBadRecord, raise %s.MaxConsecutiveRejections", j.Config))
	}
	return after, nil
}

// StoreBlock takes the error of a write, and the count at the stored position. If the limit has refused the next record, it
// stores that, so that any owner recognises the record's success.
func (j Rejecter) StoreBlock(err error, stored blame.Count, store func(blame.Count) error) error {
	if !errors.Is(err, blame.ErrTooManyRejections) {
		return err
	}
	blocked := j.Block(stored)
	if stored.Blocked {
		return err
	}
	return errors.Join(err, store(blocked))
}
