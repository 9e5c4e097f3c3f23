package sinkadmin

import (
	"testing"

	"github.com/tenure-go/tenure/internal/records/sinkctl"
)

// A later owner has moved the group's offset, and has published no status.
func TestStatusOfStoppedSinkCanBeOutdated(t *testing.T) {
	status := &sinkctl.Status{State: sinkctl.Stopped, Position: &sinkctl.Position{TopicID: "a", Next: 3}}
	for _, c := range []struct {
		groupOffset       int64
		foreign, outdated bool
	}{{3, false, false}, {2, false, false}, {6, true, false}, {6, false, true}} {
		p := sinkPartition{status: status, topicID: "a", groupOffset: c.groupOffset, foreign: c.foreign}
		if p.statusIsOutdated() != c.outdated {
			t.Errorf("%+v: got the opposite", c)
		}
	}
}
