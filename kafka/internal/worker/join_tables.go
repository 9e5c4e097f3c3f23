package worker

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/ownership"
)

// A table is a compacted input of a join, and the other inputs have events. At a table's first start, events miss rows in two ways:
//
//  1. The table starts after its first row.
//  2. An event is older than a row whose earlier version compaction has removed. The merge puts that event first.

const loadTableSection = `"Load a table first" in docs/guides/state.md`

// joinedInput describes an input at the start of Work.
type joinedInput struct {
	*input
	from          int64
	isNew         bool // Neither the state nor the group has read it before.
	isTable       bool
	compactionLag time.Duration
}

// warnOfMissedRows warns if the join may miss rows of a table. Call it after Join.Start. If a request to the brokers fails, it omits the
// warning that depends on it.
func (p *Partition) warnOfMissedRows(ctx context.Context) {
	var inputs []*joinedInput
	mayMiss := false
	for _, in := range p.inputs {
		joined := in.describeStart()
		inputs = append(inputs, joined)
		mayMiss = mayMiss || joined.isNew && in.stream.End() > 0
	}
	if !mayMiss {
		return
	}
	_ = p.withProgress(func() error {
		for _, in := range inputs {
			in.readPolicy(ctx)
		}
		for _, in := range inputs {
			if err := in.checkTable(ctx, inputs); err != nil {
				p.report(ownership.TroubleConfig, err)
			}
		}
		return nil
	})
}

func (in *input) describeStart() *joinedInput {
	in.p.mu.Lock()
	defer in.p.mu.Unlock()
	isNew := in.stream.TakeFirstStart()
	if in.p.store != nil {
		isNew = in.newToState
	}
	return &joinedInput{input: in, from: in.start, isNew: isNew}
}

func (in *joinedInput) readPolicy(ctx context.Context) {
	// The error is ignored, because a Worker does not require the DescribeConfigs ACL on its inputs.
	settings, _ := kclient.DescribeSettings(ctx, kadm.NewClient(in.p.w.client.Kgo), in.key.Topic)
	in.isTable = strings.Contains(settings[kclient.CleanupPolicy], "compact")
	lag, _ := strconv.ParseInt(settings["min.compaction.lag.ms"], 10, 44) // A larger number would overflow a Duration.
	in.compactionLag = time.Duration(lag) * time.Millisecond
}

// checkTable returns the warning for a new table, or nil.
func (in *joinedInput) checkTable(ctx context.Context, inputs []*joinedInput) error {
	if !in.isNew || !in.isTable {
		return nil
	}
	if _, skipsRows := in.stream.FirstTimestamp(ctx, 0, in.from); skipsRows {
		seek := sinkctl.Command("seek --start", in.p.w.cfg.Group, in.key.Topic)
		return fmt.Errorf("the join starts the compacted table %s at offset %d, so it misses the earlier rows; see %s, "+
			"or load them now, for new records only, and handle the later rows again: %s", in.name(), in.from, loadTableSection, seek)
	}
	for _, events := range inputs {
		if events.isTable || !in.mayLackRowsFor(ctx, events) {
			continue
		}
		remedy := "only that backlog is affected"
		if events.isNew && in.p.store != nil {
			remedy = "to handle it again with all rows, which repeats its output, use a new Group and StateTopic, and first run with only the table"
		}
		return fmt.Errorf("the backlog of %s may miss rows of the compacted table %s that were updated later; %s; see %s", events.name(), in.name(), remedy, loadTableSection)
	}
	return nil
}

// mayLackRowsFor reports whether the table has a row that follows the first event, and is old enough to have replaced another.
func (in *joinedInput) mayLackRowsFor(ctx context.Context, events *joinedInput) bool {
	event, found := events.stream.FirstTimestamp(ctx, events.from, events.stream.End())
	if !found {
		return false
	}
	later, err := in.stream.Resolve(ctx, kgo.NewOffset().AfterMilli(event.UnixMilli()))
	if err != nil {
		return false
	}
	row, found := in.stream.FirstTimestamp(ctx, later, in.stream.End())
	return found && max(0, time.Since(row)) >= in.compactionLag
}
