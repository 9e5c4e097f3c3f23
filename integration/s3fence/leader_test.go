//go:build linux

package s3fence_test

import (
	"context"
	"testing"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/guardtest"
	"github.com/tenure-go/tenure/ownership/fence/fencetest"
)

func TestUnansweredWritesReachTheLimitOfALeader(t *testing.T) {
	cluster.FullOnly(t)
	t.Parallel()
	s := newSite(t)
	w := s.takeOver(1)
	defer s.link.strike(1, -1, fencetest.LoseRequest).Release()
	guardtest.ReachesLimit(t, func(ctx context.Context) error {
		_, err := w.Write(ctx, appendState("a"))
		return err
	})
}
