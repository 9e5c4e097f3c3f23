package state

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/tenure-go/tenure/internal/records/sinkctl"
)

// Restored is what an owner knows after a restore.
type Restored struct {
	Content
	Changelog, ChangelogID string
	// Partitions is the count of the topics, and BuiltFor the count for which the state was built.
	Partitions, BuiltFor int
	Group                string
	Users
	Inputs []Input
}

// Input is the partition of one topic.
type Input struct {
	Name, TopicID string
	Offset        int64
	Summary       Summary
	Mirrored      bool // Offset and Summary come from another cluster.
	Last          sinkctl.LastState
	LastInLog     bool // The log still has Last.Next.
}

func (in Input) hasHistory() bool     { return in.Last != sinkctl.LastState{} }
func (in Input) isRecreated() bool    { return in.hasHistory() && in.Last.TopicID != in.TopicID }
func (in Input) hasOtherOffset() bool { return in.isRecreated() || in.Offset != in.Last.Next }

// first returns the first input that matches, or nil.
func (r Restored) first(matches func(Input) bool) *Input {
	if i := slices.IndexFunc(r.Inputs, matches); i >= 0 {
		return &r.Inputs[i]
	}
	return nil
}

func (r Restored) all(matches func(Input) bool) bool {
	return r.first(func(in Input) bool { return !matches(in) }) == nil
}

func (r Restored) block(kind, advice string) *sinkctl.Change {
	return &sinkctl.Change{Kind: kind, Next: r.Inputs[0].Offset, Advice: advice}
}

// Diagnose returns nil if the state belongs to the offsets, and otherwise the cause and its remedies.
func (r Restored) Diagnose() *sinkctl.Change {
	var summaries []Summary
	for _, in := range r.Inputs {
		summaries = append(summaries, in.Summary)
	}
	expected, agreed := Expected(summaries)
	switch mirrored := r.first(func(in Input) bool { return in.Mirrored }); {
	case mirrored != nil:
		return r.mirroredOffset(*mirrored)
	case r.BuiltFor != r.Partitions:
		return r.block(sinkctl.Repartitioned, fmt.Sprintf(`the topics had %d partitions and now have %d; follow "Add partitions" in docs/reference/state.md, `+
			"because accepting without those steps loses the state of the keys that have moved", r.BuiltFor, r.Partitions))
	case agreed && expected.Version > 0:
		return r.checkChangelog(expected.Content)
	case r.all(func(in Input) bool { return in.Last.ChangelogID == r.ChangelogID }):
		return r.checkLostOffsets(agreed && r.Keys == 0)
	}
	return r.checkFirstUse(agreed && r.Keys == 0)
}

func (r Restored) mirroredOffset(in Input) *sinkctl.Change {
	advice := sinkctl.MoveAdvice(in.Name, in.Offset, true)
	if r.Content != in.Summary.Content {
		advice += fmt.Sprintf("; the changelog has %v instead of that offset's %v, so the offset is outdated, or the copy is incomplete or has aborted records", r.Content, in.Summary.Content)
	}
	return r.block(sinkctl.OtherCluster, advice)
}

// checkChangelog is for offsets that describe their state. An empty state matches any new topic. It must not run there, because
// correcting a misspelt name would then lose its changes.
func (r Restored) checkChangelog(expected Content) *sinkctl.Change {
	former := r.Inputs[0].Last.Changelog
	switch renamed := former != "" && former != r.Changelog; {
	case renamed && (r.Content != expected || r.Keys == 0):
		return r.block(sinkctl.StateMismatch, fmt.Sprintf("if this service has the Group of another, give it its own; otherwise set StateTopic back to %q, which has the state; "+
			"accepting replaces that with the %d keys of %s, and corrupts any other group that uses that topic", former, r.Keys, r.Changelog))
	case r.Content == expected:
		return nil
	}
	return r.block(sinkctl.StateMismatch, fmt.Sprintf("topic %s has %v instead of %v, so it was replaced, has lost records or has another writer; "+
		"correct StateTopic or copy the records back; a rebuild repeats all output, and accepting keeps the wrong state", r.Changelog, r.Content, expected))
}

// checkLostOffsets is for a changelog that the group has used with these inputs. empty means that neither it nor an offset has a state.
func (r Restored) checkLostOffsets(empty bool) *sinkctl.Change {
	intact := r.all(func(in Input) bool { return in.Last.Checksum == r.Checksum })
	final := intact && r.all(func(in Input) bool { return in.Last.Final })
	changed := r.first(Input.hasOtherOffset)
	recreated := r.first(Input.isRecreated)
	bypassed := cmp.Or(changed, &r.Inputs[0]).Last.Bypassed
	switch {
	case changed == nil && final:
		return nil
	case empty && (recreated != nil || bypassed): // The former offset no longer applies, and no state depends on it.
		return nil
	case recreated != nil:
		return r.block(sinkctl.StateMismatch, fmt.Sprintf("the topic of %s was recreated; accepting keeps the state, and applies the new topic from offset %d, "+
			"even copies of old records; a seek beyond it loses those that it passes", recreated.Name, recreated.Offset))
	case final && r.all(func(in Input) bool { return in.LastInLog }):
		c := r.block(sinkctl.StateMismatch, fmt.Sprintf("the offset of %s has expired or was reset to %d, but its state belongs to offset %d, "+
			"so accepting repeats or loses the records in between", changed.Name, changed.Offset, changed.Last.Next))
		c.Remedy = sinkctl.Remedy{Partition: changed.Name, To: changed.Last.Next}
		return c
	}
	return r.inexact(intact)
}

// checkFirstUse is for a changelog that the group is not known to have used with these inputs.
func (r Restored) checkFirstUse(empty bool) *sinkctl.Change {
	in := r.undescribed()
	adopted := r.first(func(in Input) bool { return in.Last.ChangelogID == r.ChangelogID }) != nil
	switch {
	case !adopted && r.FirstGroup != "" && r.FirstGroup != r.Group:
		return r.block(sinkctl.StateMismatch, fmt.Sprintf("topic %s is the changelog of group %.100q; if you renamed that group, set Group back; "+
			"if this is another service, give it its own StateTopic; accepting corrupts the state of both", r.Changelog, r.FirstGroup))
	case !adopted && r.Copied:
		return r.block(sinkctl.OtherCluster, sinkctl.MoveAdvice(in.Name, in.Offset, false))
	case empty:
		return nil
	case in.hasHistory() && !in.isRecreated():
		return r.inexact(false)
	}
	return r.block(sinkctl.StateMismatch, fmt.Sprintf("topic %s has %d keys, but no offset of %s is known for them; if you changed Group, Topics or StateTopic, set it back; "+
		"accepting applies the records from offset %d to those keys, perhaps again, and corrupts any other group that uses that topic", r.Changelog, r.Keys, in.Name, in.Offset))
}

// undescribed returns the first input whose offset does not describe the restored state.
func (r Restored) undescribed() Input {
	in := r.first(func(in Input) bool { return in.Summary.Version == 0 || in.Summary.Content != r.Content })
	return *cmp.Or(in, &r.Inputs[0])
}

// inexact lists the choices when no offset is known to be right. intact means that the state is that of the last known offsets.
func (r Restored) inexact(intact bool) *sinkctl.Change {
	in := r.undescribed()
	cause := fmt.Sprintf("the offset of %s has expired or was reset", in.Name)
	if in.Last.Bypassed {
		cause = "a Worker without state has consumed " + in.Name
	}
	seek := "or a later one, so a seek there can apply records twice"
	switch {
	case !in.LastInLog:
		seek = "or a later one, and the log no longer has that offset"
	case intact:
		seek = "and a seek there keeps it exact, but repeats any later output"
	}
	return r.block(sinkctl.StateMismatch, fmt.Sprintf("%s; its state belongs to offset %d %s; accepting offset %d repeats or loses the records in between; "+
		"a rebuild repeats all output", cause, in.Last.Next, seek, in.Offset))
}
