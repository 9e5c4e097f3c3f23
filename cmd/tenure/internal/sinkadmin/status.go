package sinkadmin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cmd/tenure/internal/backend"
	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/sinks/sinkpos"
)

// PartitionRow is a row of 'tenure status sink GROUP'.
type PartitionRow struct {
	Partition string        `json:"partition"`
	Owner     string        `json:"owner"`
	Offset    int64         `json:"offset"`
	End       int64         `json:"end"`
	Lag       int64         `json:"lag"`
	State     string        `json:"state"`
	Reason    string        `json:"reason,omitempty"`
	Record    *int64        `json:"record,omitempty"`
	Timer     sinkctl.Timer `json:"timer,omitempty"`
	Paused    bool          `json:"paused,omitempty"`
	Change    string        `json:"change,omitempty"`
	Remedy    string        `json:"remedy,omitempty"` // The exact command for Change, if there is one.
	console.Revocation
}

func (r PartitionRow) Cells() []string {
	return []string{r.Partition, r.Owner, fmt.Sprint(r.Offset), fmt.Sprint(r.End), fmt.Sprint(r.Lag), r.State, r.Reason}
}

func partitionTable(env *backend.Env) *console.Table {
	return env.Table("PARTITION", "OWNER", "OFFSET", "END", "LAG", "STATE", "REASON")
}

// StatusCommand returns 'tenure status sink'.
func StatusCommand(env *backend.Env) *cobra.Command {
	return &cobra.Command{
		Use: "sink [GROUP]", Short: "List the sinks and Workers, or show the offset of each partition of one and what blocks it", Args: cobra.MaximumNArgs(1),
		Long: "List the sinks and Workers, or show the offset of each partition of one and what blocks it.\n" +
			"With --cassandra and --keyspace, also show the error of a blocked journal.\n" +
			"If a seek can end a block without losing or repeating a record, --json has that command in \"remedy\".\n" +
			"Any other offset can lose or repeat records.",
		RunE: func(cmd *cobra.Command, args []string) error {
			env.Group = cmp.Or(append(args, env.Group)...)
			ctx := env.Bounded(cmd.Context(), console.DefaultTimeout)
			b, err := env.ConnectKafka(ctx)
			if err != nil {
				return err
			}
			if env.Group == "" {
				return listSinks(ctx, env, b)
			}
			rows, err := partitionRows(ctx, b, env.Group)
			if err != nil {
				return err
			}
			if env.Cassandra.Given() && env.Keyspace != "" {
				if err := markBlocked(ctx, env, rows); err != nil { // The sink may use another layout.
					env.Notice("journals were not checked: %v", err)
				}
			}
			return console.PrintRows(partitionTable(env), rows...)
		},
	}
}

func partitionRows(ctx context.Context, b *backend.Kafka, group string) (rows []PartitionRow, _ error) {
	v, err := openSink(ctx, b, group)
	if err != nil {
		return nil, err
	}
	defer v.observer.Close(ctx)
	partitions, err := v.partitions(ctx)
	if err != nil {
		return nil, err
	}
	for _, p := range partitions {
		rows = append(rows, v.row(ctx, p))
	}
	return rows, nil
}

func (v *sinkView) row(ctx context.Context, p sinkPartition) PartitionRow {
	r := PartitionRow{Partition: p.name, Owner: p.holder.Owner.String(), Offset: p.offset(), End: p.end, Revocation: console.RevocationOf(p.holder)}
	r.Lag = max(0, p.end-max(r.Offset, p.start))
	r.Paused = p.pause.Paused
	if change := p.change(); change != nil {
		r.Change = change.Kind
		r.Remedy = change.Command(v.group, p.name)
		r.Lag = max(0, p.end-change.Next)
	} else if p.status != nil {
		r.Record = p.status.Record
		r.Timer = p.status.Timer
	}
	r.State, r.Reason = v.diagnose(p)
	if r.State == "blocked" && p.holder.Vacant() {
		r.Reason = "no member holds the partition, and " + r.Reason
	}
	notes := slices.DeleteFunc([]string{r.Reason, slowNote(p), timersNote(p), v.missedPeriodsNote(p), v.pauseNote(p), v.resetNote(p), v.disagreementNote(p), v.requestNote(ctx, p)}, func(note string) bool { return note == "" })
	r.Reason = strings.Join(notes, "; ")
	return r
}

// diagnose prefers what the owner has published. A partition can have no status.
func (v *sinkView) diagnose(p sinkPartition) (state, reason string) {
	status := cmp.Or(p.status, &sinkctl.Status{})
	switch offset, change := p.offset(), p.change(); {
	case p.topicID == "":
		return "blocked", "the topic does not exist"
	case change != nil:
		return "blocked", v.changeCause(p) + "; " + change.Instructions(v.group, p.name)
	case status.ObeysPause && !p.holder.Vacant():
		return "paused", ""
	case !status.Quarantine.IsZero():
		return "quarantined", fmt.Sprintf("%s, so it waits until %s; %s", status.Cause, console.FormatTime(status.Quarantine), sinkctl.QuarantineRemedy(v.group, p.name, status.Record, status.Timer))
	case status.State == sinkctl.Blocked, status.State == sinkctl.Failing && !p.holder.Vacant():
		return string(status.State), v.failureText(p)
	case offset < p.start:
		return "blocked", fmt.Sprintf("unread records before offset %d were deleted", p.start)
	case offset > p.end:
		return "blocked", "the topic was truncated or recreated"
	case p.holder.Vacant() && v.backend.Conversion(v.group) != nil:
		return "unowned", "a KIP-848 consumer has joined the group"
	case p.holder.Vacant():
		return "unowned", "no member holds the partition"
	case p.holder.Revoked:
		return "revoked", "the owner holds the partition until its work ends"
	case status.State == sinkctl.Stalled && (status.Record != nil || status.Timer != ""):
		return "stalled", failureCause(*status) + "; check what it waits for"
	case status.State == sinkctl.Stalled:
		return "stalled", "a write, takeover or callback has not returned for a long time; check what it waits for"
	case status.Restored != nil:
		return "restoring", restoreText(*status)
	case status.State == sinkctl.Paused && status.SeekPause == "":
		return "paused", status.Cause
	case status.State == sinkctl.Paused:
		return "paused", "an operator is running 'tenure sink seek'"
	case sinkctl.DisagreementOf(v.log, p.name).IsRecurring():
		return "disagrees", ""
	case offset == p.end:
		return "ok", ""
	case offset >= p.stable:
		return "behind", "a producer's transaction is open"
	}
	return "behind", ""
}

// changeCause says why a partition is blocked; p.change() must not be nil. If the database has an offset under a former name of the
// consumer group, changeCause adds that offset. The operator then reads it before the general choices, which would repeat or lose records.
func (v *sinkView) changeCause(p sinkPartition) string {
	change := p.change()
	advice := sinkctl.DisagreementOf(v.log, p.name).FormerGroupAdvice()
	if change.Kind != sinkctl.Missing || advice == "" {
		return change.Cause()
	}
	return change.Cause() + "; " + advice
}

func restoreText(s sinkctl.Status) string {
	return fmt.Sprintf("the owner has read %d%% of the changelog", *s.Restored)
}

func (v *sinkView) failureText(p sinkPartition) string {
	text := failureCause(*p.status) + "; see the owner's log"
	if p.status.State == sinkctl.Blocked && p.status.Record != nil {
		text += " and fix the cause, or drop the record with: " + sinkctl.SkipCommand(v.group, p.name, *p.status.Record)
	}
	if p.status.State == sinkctl.Blocked && p.status.Timer != "" {
		text += " and fix the cause, or " + p.status.Timer.SkipAdvice(v.group, p.name)
	}
	return text
}

func failureCause(s sinkctl.Status) string {
	text := "every attempt fails"
	switch {
	case s.Timer != "":
		text = "OnTimer has not succeeded with " + s.Timer.Describe()
	case s.Record != nil && s.State == sinkctl.Blocked:
		text = fmt.Sprintf("the record at offset %d cannot be written", *s.Record)
	case s.Record != nil && s.State == sinkctl.Paused:
		text = fmt.Sprintf("the record at offset %d failed before the pause", *s.Record)
	case s.Record != nil && (s.State == sinkctl.Stalled || s.State == sinkctl.Running):
		text = fmt.Sprintf("the program has not finished the record at offset %d for a long time", *s.Record)
	case s.Record != nil:
		text = fmt.Sprintf("the program or its environment fails at offset %d", *s.Record)
	}
	if s.Cause != "" {
		text += " (" + s.Cause + ")"
	}
	return text
}

// timersNote leaves out the partitions whose state explains the delay.
func timersNote(p sinkPartition) string {
	if p.status == nil || p.status.TimersLate.IsZero() || p.status.State != sinkctl.Running || p.status.Timer != "" || p.holder.Vacant() {
		return ""
	}
	return "timers have been late since " + console.FormatTime(p.status.TimersLate) + `, as they are during and after records with old timestamps; see "Late timers" in docs/repairs.md`
}

func (v *sinkView) missedPeriodsNote(p sinkPartition) string {
	if p.status == nil || p.status.Timer != sinkctl.MissedPeriods || p.holder.Vacant() {
		return ""
	}
	return sinkctl.MissedPeriodsAdvice(v.group, p.name)
}

func slowNote(p sinkPartition) string {
	switch {
	case p.status == nil || p.status.Since.IsZero() || p.holder.Vacant():
		return ""
	case p.status.Timer != "":
		return fmt.Sprintf("the call for %s has run since %s", p.status.Timer.Describe(), console.FormatTime(p.status.Since))
	case p.status.Record != nil:
		return fmt.Sprintf("the call for the record at offset %d has run since %s", *p.status.Record, console.FormatTime(p.status.Since))
	}
	return "a write, takeover or callback has run since " + console.FormatTime(p.status.Since)
}

func (v *sinkView) pauseNote(p sinkPartition) string {
	if !p.pause.Paused {
		return ""
	}
	note := fmt.Sprintf("%s paused it at %s", p.pause.By, console.FormatTime(p.pause.Time))
	if !p.obeys(p.pause) {
		note += ", but its owner has not stopped"
	}
	return note + "; to continue, run: " + sinkctl.Command("resume", v.group, p.name)
}

func (v *sinkView) resetNote(p sinkPartition) string {
	offset := p.groupOffset
	switch {
	case p.stored() == nil, p.isWorker(), p.change() != nil:
		return ""
	case p.foreign && offset != p.offset():
	case p.status.Reset.IsRecent():
		offset = p.status.Reset.Offset
	default:
		return ""
	}
	event := fmt.Sprint("reset to ", offset)
	if offset < 0 {
		event = "deleted"
	}
	return fmt.Sprintf("the group's offset was %s, which a sink ignores; no action is needed, unless you meant to move it with: %s", event, sinkctl.SeekCommand(v.group, p.name, offset))
}

func (v *sinkView) disagreementNote(p sinkPartition) string {
	found := sinkctl.DisagreementOf(v.log, p.name)
	// changeCause shows another group's position while the block lasts, and a block does need an action.
	if found == nil || time.Since(found.Time) > time.Hour || found.OtherGroup != "" || p.change() != nil {
		return ""
	}
	return fmt.Sprintf("at %s, %s", console.FormatTime(found.Time), found.Describe(p.name))
}

func (v *sinkView) requestNote(ctx context.Context, p sinkPartition) string {
	pending := v.pending(ctx, p)
	if len(pending) == 0 {
		return ""
	}
	newest := pending[len(pending)-1]
	return fmt.Sprintf("%s is pending until %s", requestText(newest), console.FormatTime(newest.Deadline()))
}

func requestText(r sinkctl.Request) string {
	if r.Timer != "" {
		return fmt.Sprintf("the request of %s to skip %s", r.By, r.Timer.Describe())
	}
	if r.Change != nil && r.Change.Kind == sinkctl.OtherGroup && r.Action == sinkctl.Accept {
		return fmt.Sprintf("the request of %s to start the group", r.By)
	}
	if r.Action == sinkctl.Cancel {
		return fmt.Sprintf("the request of %s to cancel earlier requests", r.By)
	}
	return fmt.Sprintf("the request of %s to %s and continue at offset %d", r.By, r.Action, r.To)
}

func markBlocked(ctx context.Context, env *backend.Env, rows []PartitionRow) error {
	journals, err := env.Journals(ctx)
	if err != nil {
		return err
	}
	for i := range rows {
		s, err := journals.Status(ctx, env.Group+"/"+rows[i].Partition)
		if err != nil {
			return err
		}
		if reason := BlockReason(s); s.Blocked != "" || reason != "" && rows[i].Change == "" {
			rows[i].State = "blocked"
			rows[i].Reason = reason
		}
	}
	return nil
}

// BlockReason says why a sink's journal is blocked, or returns "".
func BlockReason(s cassandra.JournalStatus) string {
	if s.Blocked != "" {
		return fmt.Sprintf("journal entry %d: %s", s.Entry, s.Blocked)
	}
	_, source, _ := strings.Cut(s.Checkpoint, " of ") // It follows the offset.
	position, _ := sinkpos.ParseText(source, 0)       // Other checkpoints have no block.
	if position.Block.Kind == "" {
		return ""
	}
	return fmt.Sprintf("the input has changed (%s); see Config.Accept", position.Block.Kind)
}
