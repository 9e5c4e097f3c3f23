package claimlog

import (
	"context"

	"github.com/tenure-go/tenure/internal/adapter/hint"
)

// CurrentHints is a hint.Store on the log that the function returns, so it outlasts a reopening.
type CurrentHints func() (*Log, error)

// PutHint is [Log.PutHint].
func (current CurrentHints) PutHint(ctx context.Context, h hint.Hint) error {
	log, err := current()
	if err != nil {
		return err
	}
	return log.PutHint(ctx, h)
}

// Hints is [Log.Hints].
func (current CurrentHints) Hints(ctx context.Context, scope string) (map[string]string, error) {
	log, err := current()
	if err != nil {
		return nil, err
	}
	return log.Hints(ctx, scope)
}

// Hint is [Log.Hint].
func (current CurrentHints) Hint(scope, key string) string {
	log, err := current()
	if err != nil {
		return ""
	}
	return log.Hint(scope, key)
}

// Sync is [Log.Sync].
func (current CurrentHints) Sync(ctx context.Context) error {
	log, err := current()
	if err != nil {
		return err
	}
	return log.Sync(ctx)
}
