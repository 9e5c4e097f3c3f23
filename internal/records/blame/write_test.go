package blame

import (
	"fmt"
	"testing"
)

// postgresError has the method of pgx's and lib/pq's errors.
type postgresError struct{ state, message string }

func (e postgresError) Error() string    { return e.message }
func (e postgresError) SQLState() string { return e.state }

func TestPostgreSQLErrorHasOneCauseInApplyAndAtCommit(t *testing.T) {
	for cause, want := range map[postgresError]Cause{
		{"23503", "violates foreign key constraint"}:         Record,
		{"23514", "violates check constraint"}:               Record,
		{"P0001", "raised by a trigger"}:                     Record,
		{"23514", `no partition of relation "t" found`}:      Outage,
		{"2200H", "reached maximum value of sequence"}:       Outage,
		{"53100", "could not extend file: no space is left"}: Outage,
		{"42501", "permission denied"}:                       Outage,
	} {
		err := fmt.Errorf("writing: %w", cause)
		if inApply, atCommit := Classify(err, nil), ClassifyWrite(err, nil); inApply != want || atCommit != want {
			t.Errorf("%v: blame %d in Apply and %d at commit, want %d", cause, inApply, atCommit, want)
		}
	}
}
