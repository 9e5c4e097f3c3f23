package sinkrun

import (
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/sinks/sinkpos"
	"github.com/tenure-go/tenure/ownership"
)

// ErrGroupReset is exported and described by packages sink and sqlsink.
var ErrGroupReset = errors.New("the sink ignores the group's offsets")

// reportReset tells an operator who has reset or deleted the group's offsets that this has no effect.
func (t *target) reportReset(stored sinkpos.Position) {
	offset := t.p.Start()
	var event string
	switch {
	case stored.TopicID != sinkpos.FormatID(t.p.TopicID()), len(t.ahead) > 0: // That blocks the partition.
		return
	case t.control.StartIsForeign() && offset != stored.Next:
		event = fmt.Sprint("was reset to ", offset)
	case offset < 0 && stored.Next > 0:
		event = "was deleted or has expired"
	default:
		t.keepReset(stored)
		return
	}
	t.loop.SetReset(&sinkctl.Reset{Offset: offset, Time: time.Now().UTC().Truncate(time.Second)})
	t.Report(t.p.Tenure(), ownership.TroubleConfig, fmt.Errorf("%w: the group's offset of %s %s, but the sink continues at its stored offset %d; no action is needed, unless you meant to move it with: %s",
		ErrGroupReset, t.name(), event, stored.Next, sinkctl.SeekCommand(t.Kafka.Group, t.name(), offset)))
}

// keepReset takes over the reset that a previous owner has reported, unless an operator has acted since.
func (t *target) keepReset(stored sinkpos.Position) {
	previous := sinkctl.StatusOf(t.control, t.name())
	if previous != nil && previous.Reset.IsRecent() && previous.Position != nil && previous.Position.Request == stored.Decision.Request {
		t.loop.SetReset(previous.Reset)
	}
}
