package sinkadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tenure-go/tenure/cmd/tenure/internal/backend"
	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/sinks/sinkpos"
)

// RepairCommands returns the subcommands of 'tenure sink'.
func RepairCommands(env *backend.Env) []*cobra.Command {
	return []*cobra.Command{skipCommand(env), seekCommand(env), acceptCommand(env), cancelCommand(env), pauseCommand(env), resumeCommand(env)}
}

func skipCommand(env *backend.Env) *cobra.Command {
	r := &repair{Env: env, action: sinkctl.Skip}
	cmd := &cobra.Command{
		Use: "skip GROUP TOPIC/PARTITION [OFFSET | TIMER]", Short: "Skip the record or timer that blocks a partition", Args: cobra.RangeArgs(2, 3),
		Long: "Skip the record or timer that blocks a partition.\nWith OFFSET or TIMER, skip only that one, so that the command is safe to repeat.\n" +
			"It writes no dead letter and does not call Reject, so first copy the record if you need it.\n" +
			"The TIMER " + string(sinkctl.MissedPeriods) + " makes repeating timers continue at the present, and also takes a whole TOPIC.",
	}
	console.AddYesFlag(cmd.Flags(), &r.yes)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		var timer sinkctl.Timer
		if len(args) == 3 {
			timer = sinkctl.Timer(args[2])
		}
		if !strings.Contains(args[1], "/") && timer != sinkctl.MissedPeriods {
			return console.UsageError("%.60q is not a partition: it must be TOPIC/PARTITION, as 'tenure status sink' shows", args[1])
		}
		if !timer.Time().IsZero() || timer == sinkctl.MissedPeriods {
			r.plan = func(_ context.Context, p sinkPartition) (*step, error) { return r.planTimerSkip(p, timer) }
			return r.run(cmd.Context(), args[0], args[1])
		}
		expected := int64(-1)
		if len(args) == 3 {
			var err error
			if expected, err = strconv.ParseInt(args[2], 10, 64); err != nil || expected < 0 {
				return console.UsageError("OFFSET is %.60q: it must be the record's offset, or a timer's name, as 'tenure status sink' shows", args[2])
			}
		}
		r.plan = func(_ context.Context, p sinkPartition) (*step, error) { return r.planSkip(p, expected) }
		return r.run(cmd.Context(), args[0], args[1])
	}
	return cmd
}

func (r *repair) planSkip(p sinkPartition, expected int64) (*step, error) {
	switch {
	case p.change() != nil:
		return nil, fmt.Errorf("%s is not blocked by a record: %s; %s", p.name, p.change().Cause(), p.change().Instructions(r.view.group, p.name))
	case p.status.Timer != "" && expected < 0:
		return r.planTimerSkip(p, p.status.Timer)
	case p.status.Record == nil && (p.status.Cause != "" || p.status.Timer != ""):
		return nil, fmt.Errorf("the owner of %s has named no record to skip: %s", p.name, r.view.failureText(p))
	case p.status.Record == nil:
		return nil, fmt.Errorf("no record blocks %s, which is at offset %d; to move it anyway, use 'tenure sink seek'", p.name, p.offset())
	case expected >= 0 && expected != *p.status.Record:
		return nil, fmt.Errorf("%s is blocked at offset %d, not %d, so nothing was changed", p.name, *p.status.Record, expected)
	}
	s := r.newStep(p, *p.status.Record+1)
	s.effect = failureCause(*p.status) + "; that record will not be stored"
	if p.status.State != sinkctl.Blocked {
		s.effect += ", although it may be valid"
	}
	return s, nil
}

// planTimerSkip does not need the status to name the timer, because a new owner may not have reached it yet.
func (r *repair) planTimerSkip(p sinkPartition, timer sinkctl.Timer) (*step, error) {
	if !p.status.Stateful || p.change() != nil {
		return nil, fmt.Errorf("no timer blocks %s; see 'tenure status sink %s'", p.name, r.view.group)
	}
	s := r.newStep(p, p.stored().Next)
	s.request.Timer = timer
	s.effect = timer.Describe() + " will never fire, and its key keeps its value"
	if timer == sinkctl.MissedPeriods {
		s.effect = "each overdue timer fires once more, and a timer that OnTimer then sets skips its periods before the present; no timer or value is removed"
	}
	return s, nil
}

func acceptCommand(env *backend.Env) *cobra.Command {
	r := &repair{Env: env, action: sinkctl.Accept}
	cmd := &cobra.Command{
		Use: "accept GROUP TOPIC[/PARTITION] [FORMER_GROUP]", Args: cobra.RangeArgs(2, 3),
		Short: "Continue after a change of the input, the database, the offsets or the state has blocked a partition",
		Long: "Continue after a change of the input, the database, the offsets or the state has blocked a partition.\n" +
			"If a sink has no position and another group has one, FORMER_GROUP makes it continue at that group's positions.\n" +
			"Without FORMER_GROUP, it starts as a second sink. Either decision covers all its partitions and topics.",
	}
	console.AddYesFlag(cmd.Flags(), &r.yes)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 3 && args[2] == "" {
			return console.UsageError("FORMER_GROUP is empty: it must name a group; omit it to start a second sink")
		}
		if len(args) == 3 {
			r.former = args[2]
		}
		r.plan = r.planAccept
		return r.run(cmd.Context(), args[0], args[1])
	}
	return cmd
}

func (r *repair) planAccept(_ context.Context, p sinkPartition) (*step, error) {
	change := p.change()
	switch {
	case change == nil:
		return nil, nil
	case change.Kind == sinkctl.OtherGroup:
		return r.planGroupStart(p, *change)
	case r.former != "":
		return nil, fmt.Errorf("FORMER_GROUP does not apply to %s: %s; %s", p.name, change.Cause(), change.Instructions(r.view.group, p.name))
	}
	s := r.newStep(p, change.Next)
	s.effect = r.view.changeCause(p) + "; " + change.Choices()
	return s, nil
}

func cancelCommand(env *backend.Env) *cobra.Command {
	r := &repair{Env: env, action: sinkctl.Cancel}
	cmd := &cobra.Command{Use: "cancel GROUP TOPIC[/PARTITION]", Short: "Withdraw the requests that no owner has decided yet", Args: cobra.ExactArgs(2)}
	console.AddYesFlag(cmd.Flags(), &r.yes)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		r.plan = r.planCancel
		return r.run(cmd.Context(), args[0], args[1])
	}
	return cmd
}

func (r *repair) planCancel(ctx context.Context, p sinkPartition) (*step, error) {
	if len(r.view.pending(ctx, p)) == 0 {
		return nil, nil
	}
	s := r.newStep(p, p.stored().Next)
	s.effect = "nothing is lost or repeated"
	return s, nil
}

// seekTarget holds the flags of seek.
type seekTarget struct {
	offset     int64 // -1 if it is not set
	time       time.Time
	start, end bool
}

func seekCommand(env *backend.Env) *cobra.Command {
	r := &repair{Env: env, action: sinkctl.Seek}
	var to seekTarget
	cmd := &cobra.Command{
		Use: "seek GROUP TOPIC[/PARTITION] (--offset N | --time T | --start | --end)", Args: cobra.ExactArgs(2),
		Short: "Move a sink or Worker forwards, which skips records, or backwards, which applies them again",
		Long: "Move a sink or Worker forwards, which skips records, or backwards, which applies them again.\n" +
			"The partitions pause until you answer, for at most two minutes, so that you see their exact offsets.\n" +
			"That pause expires by the clock, so keep the clocks of this host and the owners within a minute.\n" +
			"A seek also ends most blocks, but a Cassandra sink still needs 'accept' for a changed number of partitions.",
	}
	flags := cmd.Flags()
	flags.Int64Var(&to.offset, "offset", 0, "continue at this offset, in one partition")
	timeText := flags.String("time", "", "continue at the first record at or after this `time`, such as 2026-01-31T09:30:00Z")
	flags.BoolVar(&to.start, "start", false, "continue at the start of the log")
	flags.BoolVar(&to.end, "end", false, "continue at the current end of the log, or before an open transaction")
	console.AddYesFlag(cmd.Flags(), &r.yes)
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		switch hasOffset := flags.Changed("offset"); {
		case countTrue(hasOffset, flags.Changed("time"), to.start, to.end) != 1:
			return console.UsageError("seek needs exactly one of --offset, --time, --start and --end")
		case !hasOffset:
			to.offset = -1
		case to.offset < 0:
			return console.UsageError("--offset is %d: it must not be negative; use --start or --end", to.offset)
		case !strings.Contains(args[1], "/"):
			return console.UsageError("--offset needs one partition, such as %.60s/0", args[1])
		}
		if flags.Changed("time") {
			if to.time, err = time.Parse(time.RFC3339, *timeText); err != nil {
				return console.UsageError("--time is %.60q: it must be a date, time and zone, such as 2026-01-31T09:30:00Z", *timeText)
			}
		}
		r.plan = func(ctx context.Context, p sinkPartition) (*step, error) { return r.planSeek(ctx, p, to) }
		return r.run(cmd.Context(), args[0], args[1])
	}
	return cmd
}

func countTrue(flags ...bool) (n int) {
	for _, set := range flags {
		if set {
			n++
		}
	}
	return n
}

func (r *repair) planSeek(ctx context.Context, p sinkPartition, target seekTarget) (*step, error) {
	if change := p.change(); change != nil && change.Kind == sinkctl.OtherGroup {
		return nil, fmt.Errorf("%s cannot seek yet: %s; %s", p.name, change.Cause(), change.Instructions(r.view.group, p.name))
	}
	to, err := r.resolve(ctx, p, target)
	if err != nil {
		return nil, err
	}
	s := r.newStep(p, to)
	s.request.ToStart = target.start
	from := p.stored().Next
	if change := p.change(); change != nil && change.Kind != string(sinkpos.Repartitioned) && change.Kind != sinkctl.Timers {
		if change.Kind != sinkctl.Returned { // There the stored offset may be the right one.
			from = change.Next
		}
		s.effect = r.view.changeCause(p) + "; "
		if change.IsRemedy(s.request) {
			s.effect += "nothing is lost or repeated"
			return s, nil
		}
	} else if to == from {
		return nil, nil
	}
	switch change := p.change(); {
	case change != nil && change.Kind == sinkctl.Missing:
		s.effect += fmt.Sprintf("the records from offset %d on will be applied, even if the database has them, and earlier ones that it lacks stay lost", to)
		return s, nil
	case to > from:
		s.effect += fmt.Sprintf("the records at offsets %d to %d will not be stored", from, to-1)
	case to < from:
		s.effect += fmt.Sprintf("the records at offsets %d to %d will be applied again", to, from-1)
	default:
		s.effect += "the change will be accepted"
	}
	if p.status.Stateful {
		s.effect += "; the state stays as it is, so a record that is applied again changes it again"
	}
	if p.status.Keyed {
		s.effect += "; after a block or a crash, some keys also have later records, which a backward seek repeats and a forward seek keeps"
	}
	return s, nil
}

func (r *repair) resolve(ctx context.Context, p sinkPartition, target seekTarget) (int64, error) {
	end := p.stable // The records of an open transaction stay together.
	if p.change() == nil {
		end = max(end, min(p.stored().Next, p.end)) // The sink may read uncommitted records.
	}
	switch {
	case target.start:
		return p.start, nil
	case target.end:
		return end, nil
	case target.offset < 0:
		offset, err := r.offsetAt(ctx, p, target.time)
		return min(offset, end), err
	case target.offset < p.start || target.offset > p.end:
		return 0, fmt.Errorf("--offset is %d: it must be from %d to %d, the offsets of %s", target.offset, p.start, p.end, p.name)
	}
	return target.offset, nil
}

// offsetAt lists the offsets of the whole topic once.
func (r *repair) offsetAt(ctx context.Context, p sinkPartition, t time.Time) (_ int64, err error) {
	if r.offsetsAtTime == nil {
		r.offsetsAtTime, err = r.view.backend.Admin.ListOffsetsAfterMilli(ctx, max(1, t.UnixMilli()), p.topic) // Negative values are not times.
	}
	found, ok := r.offsetsAtTime.Lookup(p.topic, p.id)
	if err == nil && !ok {
		err = errors.New("the response omits the partition")
	}
	if err := cmp.Or(err, found.Err); err != nil {
		return 0, fmt.Errorf("finding the offset of %s at %s: %w", p.name, console.FormatTime(t), err)
	}
	return found.Offset, nil
}
