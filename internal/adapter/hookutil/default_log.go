package hookutil

import (
	"context"
	"log/slog"
)

// defaultWarnings passes warnings and errors to the handler of slog.Default(). It looks that up for each record, because
// a program may set it after opening a backend.
type defaultWarnings struct{}

func (defaultWarnings) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn && slog.Default().Enabled(ctx, level)
}

func (defaultWarnings) Handle(ctx context.Context, r slog.Record) error {
	return slog.Default().Handler().Handle(ctx, r)
}

func (defaultWarnings) WithAttrs(attrs []slog.Attr) slog.Handler {
	return slog.Default().Handler().WithAttrs(attrs)
}

func (defaultWarnings) WithGroup(name string) slog.Handler {
	return slog.Default().Handler().WithGroup(name)
}
