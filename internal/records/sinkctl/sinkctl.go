// Package sinkctl has the messages between the owners of a sink's or Worker's partitions and their operators. They are hints in the
// group's claims log, so an operator needs no access to the sink's database.
//
//	hint/sink/<topic>/<partition>          a Status, written by the owner
//	hint/repair/<topic>/<partition>/<id>   a Request, written by an operator and replaced by the owner with its result
//	hint/pause/<topic>/<partition>         a Pause, written by an operator
//	hint/disagreement/<topic>/<partition>  a Disagreement, written by any member of a sink
//	hint/renamed/group                     the hint of PutRenamed, written by an operator
//
// Each value has a version. A reader ignores other versions. No message contains any part of a record.
//
// An owner publishes its status when the state changes, but not when the offset advances. A longer claims log would use
// up the margin that keeps tokens rising after a loss of records.
//
// A request takes three steps, so that every published result is true and no request matches twice:
//
//  1. The operator writes the request. It names the position, the block and the last decided request that the operator
//     saw. A running partition never stays at one position, so a seek first asks for a pause.
//  2. The owner stores its decision, even a refusal, with the position in one fenced write. The position now has a flag
//     that says that the result is unpublished.
//  3. The owner publishes the result and clears the flag. A successor that finds the flag does that instead.
package sinkctl

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/adapter/hint"
)

const version = 1

// Log is the hints of a group's claims log. Reads use the records that this process has seen so far.
type Log interface {
	hint.Store
	// Hint returns one value, or "".
	Hint(scope, key string) string
	// Sync waits until every record that is in the log has been seen.
	Sync(ctx context.Context) error
}

// Partition is what a kafka.Partition offers only to Tenure's own sinks.
type Partition interface {
	Log
	// Consumes reports whether the topic is one of this process's inputs now.
	Consumes(topic string) bool
	// StartIsForeign reports whether something other than a kafka.Worker committed the group's offset.
	StartIsForeign() bool
	// StartMark returns the position that a sink has committed as the group's offset, or the zero value.
	StartMark() Position
	// ReadMark is StartMark for the current offset of any partition.
	ReadMark(ctx context.Context, topic string, partition int32) (Position, error)
	// Offsets returns each partition of the group's topics by TOPIC/NUMBER, with its topic's id and the group's offset, or -1.
	Offsets(ctx context.Context) (map[string]Position, error)
	// CommitMark commits a stored position as the group's offset, with its [Mark].
	CommitMark(ctx context.Context, stored Position) error
	// Cluster returns the id of the cluster, and whether a kafka.Worker committed the group's offset on another one.
	Cluster() (id string, startIsMirrored bool)
	// IsAdded reports whether the partition has appeared since the group first read the topic or its pattern. The group's first call records the topic.
	IsAdded(ctx context.Context) (bool, error)
	// Resolve returns the offset within the log that a start offset stands for now.
	Resolve(ctx context.Context, start kgo.Offset) (int64, error)
}

// IsForeignOffset reports whether an offset with this metadata was committed by something other than a kafka.Worker. Workers
// write metadata only if the brokers assign topic ids.
func IsForeignOffset(metadata string, topicID [16]byte) bool {
	return topicID != [16]byte{} && !IsWorkerOffset(metadata)
}

// IsWorkerOffset reports whether an offset has the metadata of a kafka.Worker.
func IsWorkerOffset(metadata string) bool { return strings.HasPrefix(metadata, "tenure/") }

// SeekCommand returns the shell command that moves a partition to an offset, or to the start of the log if offset is negative.
func SeekCommand(group, partition string, offset int64) string {
	if offset < 0 {
		return Command("seek --start", group, partition)
	}
	return Command(fmt.Sprint("seek --offset ", offset), group, partition)
}

// SkipCommand returns the shell command that skips a record.
func SkipCommand(group, partition string, offset int64) string {
	return Command("skip", group, partition, strconv.FormatInt(offset, 10))
}

// QuarantineRemedy says how an operator ends a quarantine. It takes the fatal record or timer, if that is known.
func QuarantineRemedy(group, partition string, record *int64, timer Timer) string {
	remedy := "deploy a fix, or try again with: " + Command("resume", group, partition)
	if record != nil {
		remedy += fmt.Sprintf("; to drop the fatal record at offset %d, run: %s", *record, SkipCommand(group, partition, *record))
	}
	if timer != "" {
		remedy += fmt.Sprintf("; %s is fatal, and you can %s", timer.Describe(), timer.SkipAdvice(group, partition))
	}
	return remedy
}

// SharedGroupRemedy offers no new Group outright, because a service would lose its offsets with the old one.
const SharedGroupRemedy = `do not stop another service for this one; see "Two services in one group" in docs/operations/changes.md`

var plainWord = regexp.MustCompile(`^[\w./][\w./-]*$`)

// Command returns a shell command of "tenure sink", in which each argument stays one word and cannot be taken for a flag.
func Command(subcommand string, args ...string) string {
	var separator, words string
	for _, arg := range args {
		if strings.HasPrefix(arg, "-") {
			separator = " --"
		}
		if !plainWord.MatchString(arg) {
			arg = "'" + strings.ReplaceAll(arg, "'", `'\''`) + "'"
		}
		words += " " + arg
	}
	return "tenure sink " + subcommand + separator + words
}
