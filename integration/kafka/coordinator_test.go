//go:build linux

package kafka_test

import (
	"context"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

func TestObserverFindsTheNewCoordinator(t *testing.T) {
	c := three.ForTest(t)
	c.StartedOnly(t, "kills a broker")
	s := newService(t, c, "shards", unique("observed"))
	s.start("owner", s.opts)
	s.awaitProgress()
	observer, err := kafka.NewObserver(minute(t), kafka.Config{Group: s.group, Hooks: ownership.Hooks{}}, s.opts...)
	testutil.Must(t, err)
	defer observer.Close(t.Context())

	coordinator := s.admin.FindGroupCoordinators(minute(t), s.group)[s.group]
	testutil.Must(t, coordinator.Err)
	testutil.Must(t, c.Node(int(coordinator.NodeID)).Kill())
	killed := time.Now()
	testutil.Until(t, time.Minute, "the observer shows the holder", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		h, err := observer.Holder(ctx, s.group+"-slots/0")
		return err == nil && !h.Vacant()
	})
	testutil.Figure(t, "Holder answers %v after the coordinator was killed", time.Since(killed).Round(100*time.Millisecond))
}
