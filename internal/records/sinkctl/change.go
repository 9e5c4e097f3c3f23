package sinkctl

import (
	"cmp"
	"fmt"
)

// Change is a change of the input or the state that has not been accepted.
//
// An operator will run any command that is printed for it. So a Change has a command only if that command is exact: it applies each
// record once, and damages no other service. Otherwise its text says what each choice loses or repeats. The commands of OtherGroup
// are each exact for one intention, which their text names.
type Change struct {
	Kind string `json:"kind"`
	// Next is where the sink continues if the change is accepted.
	Next int64 `json:"next"`
	// Advice replaces the usual choices for Kind. It has no command.
	Advice string `json:"advice,omitempty"`
	Remedy Remedy `json:"remedy,omitzero"`
	// Groups has the other groups of the kinds OtherGroup and Returned, each with its offset of this partition, or -1.
	Groups map[string]int64 `json:"groups,omitempty"`
}

// Remedy is an exact seek. The zero value means that there is none.
type Remedy struct {
	Partition string `json:"partition"`
	To        int64  `json:"to,omitempty"`
}

// The values of Change.Kind.
const (
	Expired       = "expired"
	Truncated     = "truncated" // The log was cut at Next.
	Recreated     = "recreated"
	Repartitioned = "repartitioned"
	OtherCluster  = "cluster"
	Missing       = "missing"  // The database has no position, although a sink has committed Next.
	OtherGroup    = "group"    // The database has no position for the group, but has one for another.
	Returned      = "returned" // Another group, which may have been this sink, has reached Next.
	LostOffset    = "offset"   // A Worker's group has lost its offset, which was at least Next.
	StateMismatch = "state"    // A Worker's state does not belong to its offsets.
	Timers        = "timers"   // A Worker's state has timers, and the Worker has no OnTimer.
)

var changeTexts = map[string]struct{ cause, accepting string }{
	Expired:   {"unread records were deleted", "loses only those"},
	Truncated: {"the log was truncated before the stored offset", "keeps the effects of the removed records, and repeats any that are in the log again; a seek beyond it loses those that it passes"},
	Recreated: {"the topic was recreated", "loses the old topic's unread records, and applies all of the new topic, even copies of old ones; a seek beyond it loses those that it passes"},
	Repartitioned: {"the number of partitions has changed", "repeats no record, but keys that have moved to another partition can lose their state; " +
		`if records from before the change are unread, as after a restore, follow "Replay across added partitions" in docs/operations/recovery.md instead`},
	OtherCluster:  {"the group has moved from another cluster", "can repeat records"},
	Missing:       {"the database has no position, although a sink has committed one", ""},
	OtherGroup:    {"the sink has no position, but another group has one in its database", ""},
	Returned:      {"the sink may have continued under another Group, which has a later position in the database", ""},
	LostOffset:    {"the group's offset has expired or was deleted, and the last owner has recorded no orderly stop", ""},
	StateMismatch: {"the state does not match the offsets", "uses the changelog as it is, which may lack records or include later ones"},
	Timers:        {"the state has timers, and the Worker has no OnTimer", "removes them, so they never fire, and keeps the values; to fire them, deploy with OnTimer instead"},
}

// Cause says what has changed.
func (c Change) Cause() string { return cmp.Or(changeTexts[c.Kind].cause, c.Kind) }

// Choices says what an operator can do, and what that loses or repeats.
func (c Change) Choices() string {
	effect := cmp.Or(changeTexts[c.Kind].accepting, "can lose or repeat records")
	return cmp.Or(c.Advice, fmt.Sprintf("accepting offset %d %s", c.Next, effect))
}

// Command returns the exact remedy, or "". Only one partition of a join has it, because a second seek would repeat records.
func (c Change) Command(group, partition string) string {
	if c.Remedy.Partition != partition {
		return ""
	}
	return SeekCommand(group, partition, c.Remedy.To)
}

// IsRemedy reports whether a request is the exact remedy.
func (c Change) IsRemedy(r Request) bool {
	return r.Action == Seek && c.Remedy == Remedy{Partition: r.Partition, To: r.To}
}

// Instructions returns the choices, followed by the command or by the page of the manual.
func (c Change) Instructions(group, partition string) string {
	switch command := c.Command(group, partition); {
	case command != "":
		return c.Choices() + "; to continue, run: " + command
	case c.Remedy.Partition != "":
		return "the repair of " + c.Remedy.Partition + " covers this partition too"
	case c.Kind == OtherGroup:
		return c.groupChoices(group, partition)
	case c.Kind == OtherCluster:
		return c.Choices() + `; see "Move to another Kafka cluster" in docs/operations/recovery.md`
	case c.Kind == Missing, c.Kind == Returned:
		return c.Choices() + disagreementManual
	}
	return c.Choices() + `; see "Blocked sink" in docs/repairs.md`
}

// MoveAdvice is the Advice for OtherCluster. translated means that a mirror has set the offset that an accept would use.
func MoveAdvice(partition string, offset int64, translated bool) string {
	accepting := fmt.Sprintf("accepting offset %d repeats any later records that were already processed, and loses any earlier ones that were not", offset)
	if translated {
		accepting = fmt.Sprintf("the group's translated offset is %d, and accepting it can repeat records, because a mirror rounds offsets down", offset)
	}
	return fmt.Sprintf("if you did not plan that, correct the brokers' addresses; otherwise choose the offset of %s: %s; "+
		"a seek to the end repeats none, but loses any that are unprocessed", partition, accepting)
}

// MissingAdvice is the Advice for Missing.
func MissingAdvice(offset int64) string {
	return fmt.Sprintf("if another deployment uses this Group with another database, stop one of them; "+
		"if tables were truncated under the running sink, empty them again first; otherwise choose: "+
		"a seek to the start applies all records that Kafka still has, and repeats any that the database already has; "+
		"accepting offset %d repeats none before it, but loses those that the database lacks", offset)
}

// MoveWarning is for a partition that has nothing but a translated offset, and so does not block.
func MoveWarning(partition string, offset int64) error {
	return fmt.Errorf("the group has moved from another cluster: %s continues at the translated offset %d, "+
		"and may repeat output, because a mirror rounds offsets down; see \"Unplanned move\" in docs/operations/recovery.md", partition, offset)
}
