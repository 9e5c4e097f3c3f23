package main

import (
	"context"
	"encoding/json"

	internals "github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/sharding/supervise"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// reportScope is the scope of the hints in which the members of a Kafka group publish their [supervise.Report].
const reportScope = "report"

// watchBackoffs shows which workers are in backoff, until ctx ends. A worker that is frozen or disconnected again and again
// loses more sessions than the others, and the library then gives it no partition for a while.
func (r *round) watchBackoffs(ctx context.Context) {
	observer, err := kafka.NewObserver(ctx, r.access.group(), r.access.brokers(nil)...)
	if err != nil {
		if ctx.Err() == nil {
			r.note("the demo cannot show why a worker gets no partition: " + err.Error())
		}
		return
	}
	defer func() { _ = observer.Close(ctx) }() // It only reads.
	for sleep(ctx, refreshEvery) == nil {
		reports, err := internals.Of(observer).SinkControl().Hints(ctx, reportScope)
		if err == nil { // Otherwise the next read tells.
			r.board.backoffs(reports)
		}
	}
}

// backoffs takes in the workers' reports, by owner.
func (b *board) backoffs(reports map[string]string) {
	causes := map[string]string{}
	for owner, value := range reports {
		var report supervise.Report
		if json.Unmarshal([]byte(value), &report) == nil && report.Backoff {
			causes[ownership.ParseOwner(owner).Name] = backoffCause(report)
		}
	}
	b.update(func(s *state, now int64) {
		for i := range s.Workers {
			w := &s.Workers[i]
			cause, found := causes[w.Name]
			switch {
			case !found || w.isGone():
				w.Backoff = ""
			case w.Backoff == "":
				w.Backoff = w.Name + " is in backoff, because " + cause + ". Tenure prefers the other workers for a while, and for longer each time."
				s.say(now, entry{Kind: kindNote, Who: w.Name, Text: w.Backoff})
			}
		}
	})
}

func backoffCause(report supervise.Report) string {
	if report.Losses > 0 {
		return "its session has expired " + counted(report.Losses, "time", "times")
	}
	return "its work has failed"
}
