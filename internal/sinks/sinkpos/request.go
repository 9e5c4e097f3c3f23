package sinkpos

import (
	"context"
	"fmt"
	"slices"

	"github.com/tenure-go/tenure/internal/records/sinkctl"
)

// Decision is the last request of an operator that an owner has decided.
//
//  1. A decision is stored through the fence, in one write with the position that it leads to. That includes a refusal, so a
//     former owner cannot announce one that its successor would contradict.
//  2. A request names the previous decision. So it matches no position again once it is decided, even at the same offset.
//  3. Outcome stays until the result is in the claims log. Until then no record is read, and no other request is decided.
type Decision struct {
	Request string
	Outcome sinkctl.Outcome // "" once the result is published
}

// Summary returns what an operator sees of a position.
func (p Position) Summary() sinkctl.Position {
	return sinkctl.Position{TopicID: p.TopicID, Next: p.Next, Request: p.Decision.Request}
}

// Summary returns what an operator sees of a change, which may be nil.
func (c *Change) Summary() *sinkctl.Change {
	if c == nil {
		return nil
	}
	partition := fmt.Sprint(c.Is.Topic, "/", c.Is.Partition)
	summary := &sinkctl.Change{Kind: string(c.Kind), Next: c.Next, Groups: c.Groups}
	switch {
	case c.Kind == Missing:
		summary.Advice = sinkctl.MissingAdvice(c.Next)
	case c.Kind == Returned:
		summary.Advice = sinkctl.ReturnAdvice(c.Stored, c.Next)
	case c.Kind != OtherCluster:
	case c.Translated && c.Next == c.Stored: // The mirror has kept the offsets.
		summary.Remedy = sinkctl.Remedy{Partition: partition, To: c.Next}
		summary.Advice = fmt.Sprintf("the group's translated offset, %d, equals the stored one", c.Next)
	default:
		summary.Advice = sinkctl.MoveAdvice(partition, c.Next, c.Translated)
	}
	return summary
}

// Decide stores the outcome of a request. change is the result of the last Inspect, or nil for a new Reader.
func (r *Reader) Decide(ctx context.Context, request sinkctl.Request, outcome sinkctl.Outcome, logStart int64, change *Change) error {
	if outcome == sinkctl.Applied {
		r.at.apply(request, change, observation{start: logStart, epoch: r.log.epoch})
	}
	r.at.Decision = Decision{Request: request.ID, Outcome: outcome}
	return r.store(ctx)
}

// Published stores that the result of the decision is in the claims log.
func (r *Reader) Published(ctx context.Context) error {
	r.at.Decision.Outcome = ""
	return r.store(ctx)
}

// apply carries out a request that has passed its check. A new offset answers every change but that of the partition count.
func (p *Position) apply(request sinkctl.Request, change *Change, log observation) {
	if request.Action == sinkctl.Accept && change != nil {
		p.accept(*change, log.epoch)
	}
	if !request.MovesOffset() {
		return
	}
	if change != nil && change.Kind != Repartitioned {
		p.accept(*change, log.epoch)
	}
	to := request.Target(log.start)
	// Keys that store their own position must not take the replayed records for duplicates, unless the seek only fills a gap.
	if to < p.Next && (change == nil || change.Kind != Missing) {
		p.Truncations = append(slices.Clip(p.Truncations), to)
	}
	p.seek(to)
}
