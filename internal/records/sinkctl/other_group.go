package sinkctl

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/tenure-go/tenure/internal/adapter/hint"
)

// Allows reports whether a request can answer the change. Only an Accept answers OtherGroup. A seek would store a position for one
// partition, and the others would then start as those of a second sink.
func (c Change) Allows(r Request) bool {
	_, isKnown := c.Groups[r.Former]
	return (r.Former == "" || isKnown) && (c.Kind != OtherGroup || !r.MovesOffset())
}

// GroupCommands returns the commands that answer OtherGroup: one for each of Groups in sorted order, and then that for a second sink.
func (c Change) GroupCommands(group, partition string) (commands []string) {
	topic := path.Dir(partition)
	for _, former := range slices.Sorted(maps.Keys(c.Groups)) {
		commands = append(commands, Command("accept", group, topic, former))
	}
	return append(commands, Command("accept", group, topic))
}

func (c Change) groupChoices(group, partition string) string {
	commands := c.GroupCommands(group, partition)
	choices := []string{"one command decides for all partitions and topics"}
	for i, former := range slices.Sorted(maps.Keys(c.Groups)) {
		named := fmt.Sprintf("%.100q", former)
		if offset := c.Groups[former]; offset >= 0 {
			named += fmt.Sprintf(", which is at offset %d,", offset)
		}
		choices = append(choices, fmt.Sprintf("if group %s was renamed to this one, stop its sink, and continue at its positions with: %s", named, commands[i]))
	}
	choices = append(choices, "if this is a second sink, which must apply the records too, start it with: "+commands[len(commands)-1])
	return strings.Join(choices, "; ")
}

// ReturnAdvice is the Advice for Returned.
func ReturnAdvice(stored, other int64) string {
	return fmt.Sprintf("if the sink has had that other Group in between, stop it there, and then accepting offset %d is exact; "+
		"otherwise accepting loses records, so seek to the stored offset %d", other, stored)
}

// The hint of a renamed group has the format's version as its value. It only tells an owner to look for the sink's other groups in the
// database, which would be too costly at every start.
const (
	renamedScope = "renamed"
	renamedKey   = "group"
)

// PutRenamed records in a group's claims log that another group may continue at its positions.
func PutRenamed(ctx context.Context, log Log) error {
	return log.PutHint(ctx, hint.Hint{Scope: renamedScope, Key: renamedKey, Value: strconv.Itoa(version), TTL: unlimitedTTL})
}

// WasRenamed reports whether the claims log has the hint of PutRenamed.
func WasRenamed(log Log) bool { return log.Hint(renamedScope, renamedKey) != "" }
