package cluster

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
)

// stubServer is a server whose process is running. If startup is not nil, the wait for its port fails with that error.
type stubServer struct {
	server
	startup error
}

func (stubServer) state() State                    { return Running }
func (stubServer) log(int) string                  { return "" }
func (s stubServer) accepts(context.Context) error { return s.startup }

func TestHealReportsTheNodeThatDoesNotListen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		startup := errors.New("still replaying its commit log")
		c := &Cluster{healthy: func(context.Context, string) error { return errors.New("a peer is down") }}
		c.nodes = []*Node{
			{cluster: c, name: "node 0", server: stubServer{}},
			{cluster: c, name: "node 1", server: stubServer{startup: startup}},
		}
		err := c.Heal(t.Context())
		if !errors.Is(err, startup) || !strings.Contains(err.Error(), "node 1") {
			t.Fatalf("Heal returned %v, want the error of node 1", err)
		}
	})
}
