//go:build linux

package s3fence_test

import (
	"context"
	"crypto/rand"
	"strings"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/guardtest"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/fence/fencetest"
	"github.com/tenure-go/tenure/s3fence"
)

func TestContract(t *testing.T) {
	t.Parallel()
	fencetest.Run(t, fencetest.Harness{New: newPlace})
}

func TestWritesUseTheRequestsGuard(t *testing.T) {
	t.Parallel()
	guardtest.Run(t, newPlace(t))
}

func TestRivals(t *testing.T) {
	t.Parallel()
	guardtest.Rivals(t, newPlace(t), s3fence.ErrSuperseded)
}

func newPlace(t testing.TB) *fencetest.Place {
	s := newSite(t, func(c *s3fence.Config) { c.Timeout = 2 * time.Second })
	name := rand.Text()
	return &fencetest.Place{
		TakeOver: func(ctx context.Context, stamp fence.Stamp) (fencetest.Writer, error) {
			w, err := s.TakeOverAs(ctx, stamp, name)
			return effectWriter{w, s, name}, err
		},
		Hold: func(ctx context.Context, t *ownership.Tenure) (fencetest.Writer, error) {
			w, err := s.TakeOver(ctx, t, name)
			return effectWriter{w, s, name}, err
		},
		Strike: s.link.strike,
	}
}

// effectWriter appends each effect to the state.
type effectWriter struct {
	*s3fence.Writer
	site *site
	name string
}

func (w effectWriter) Write(ctx context.Context, operation, effect string) (fence.Verdict, error) {
	if operation == "" {
		return w.Writer.Write(ctx, appendState(effect+" "))
	}
	return w.Do(ctx, operation, appendState(effect+" "))
}

func (w effectWriter) Read(ctx context.Context) (map[string]int, error) {
	cfg := w.site.cfg
	cfg.Timeout = time.Minute
	snapshot, err := s3fence.Read(ctx, w.site.plain, cfg, w.name)
	if err != nil {
		return nil, err
	}
	counts := map[string]int{}
	for effect := range strings.FieldsSeq(string(snapshot.State())) {
		counts[effect]++
	}
	return counts, nil
}
