package ownership

import (
	"context"

	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/base/background"
	"github.com/tenure-go/tenure/internal/base/clock"
	"github.com/tenure-go/tenure/internal/base/storewatch"
)

// This file has what Tenure's adapters, fences and supervisor reach through package access.
type (
	driverConfigAccess = access.To[driverOptions]
	tenureAccess       = access.To[tenureInternals]
)

type driverOptions struct {
	Clock   clock.Clock         // The zero value is the system's clock.
	Backend *storewatch.Backend // It is nil for a third party's adapter.
}

type tenureInternals struct {
	t         *Tenure
	Takeovers takeovers
}

// Run runs body as the package's [Run] does: it cancels body when the tenure is not Held, and restarts it when the tenure is Held
// again. It returns when body finishes, even with [ErrRecoverable], or when the tenure or ctx ends. It does not release the tenure.
func (i *tenureInternals) Run(ctx context.Context, body func(context.Context, *Tenure) error) {
	_, _ = servePeriods(ctx, i.t, body)
}

// Lose ends the tenure, as [Driver.Lose] does.
func (i *tenureInternals) Lose(cause error) { (&Driver{i.t}).Lose(cause) }

// Background returns the group that the tenure's ownership closes, or nil.
func (i *tenureInternals) Background() *background.Group { return backendOf(i.t).Background }
