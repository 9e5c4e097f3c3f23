package sinkrun

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/sinks/sinkpos"
)

// The journal and SQL sinks store their positions under the name of the group. A renamed group therefore has none, exactly as a second
// sink does, but it must not apply the records again. So a partition without a position starts only after a look-up of all groups:
//
//  1. If the group has a position for any partition, or no other group has one for its topics, the partition starts.
//  2. It also starts if the group's offsets equal all positions of another group, because an operator has then copied them.
//  3. Otherwise it blocks. An operator decides for one partition, which stores the group's first position, so rule 1 covers the others.
//
// The decision for a rename names the former group in that position. Each other partition then starts at that group's position.

// lookupReuse lets the blocked partitions of a process share their look-ups, each of which reads a whole table.
const lookupReuse = 5 * time.Second

// groupPositions has the positions of one group by TOPIC/NUMBER.
type groupPositions map[string]sinkpos.Position

// lookup is what the database says about the groups that read the sink's topics.
type lookup struct {
	began     time.Time
	others    map[string]groupPositions // by group
	undecided bool                      // by rule 3
	former    string                    // the group whose positions this one continues, or ""
	formers   map[string]string         // the former group of each renamed one, both as sinkpos.Hash
}

// lookups keeps the last lookup of a process.
type lookups struct {
	mu   ctxutil.Mutex
	last lookup
}

// lookUpStart returns the lookup by which a partition without a position starts. It is repeated only while the partition cannot start.
func (t *target) lookUpStart(ctx context.Context) (lookup, error) {
	since := time.Now().Add(-lookupReuse)
	requests, err := sinkctl.Requests(ctx, t.control, t.name())
	if err != nil {
		return lookup{}, err
	}
	if slices.ContainsFunc(requests, sinkctl.Request.IsPending) { // Another partition may have decided, and the positions must be current.
		since = time.Now()
	}
	return t.lookUp(ctx, func(last lookup) bool {
		waits := last.undecided || last.others[last.former][t.name()].Unapplied
		return !waits || last.began.After(since)
	})
}

// lookUpSince returns a lookup that began after a time.
func (t *target) lookUpSince(ctx context.Context, since time.Time) (lookup, error) {
	return t.lookUp(ctx, func(last lookup) bool { return last.began.After(since) })
}

// lookUp returns the last lookup if it is usable, and otherwise makes another.
func (t *target) lookUp(ctx context.Context, isUsable func(lookup) bool) (lookup, error) {
	defer t.Callback()() // A large table is no outage, and each request has a timeout.
	if err := t.lookups.mu.Lock(ctx); err != nil {
		return lookup{}, err
	}
	defer t.lookups.mu.Unlock()
	if last := t.lookups.last; !last.began.IsZero() && isUsable(last) {
		return last, nil
	}
	found, err := t.readGroups(ctx)
	if err != nil {
		return lookup{}, fmt.Errorf("looking for the positions of other groups: %w", err)
	}
	t.lookups.last = found
	return found, nil
}

// readGroups reads the group's offsets before its positions. Another member moves an offset only after it has stored a position, so
// copied offsets are never missed.
func (t *target) readGroups(ctx context.Context) (lookup, error) {
	found := lookup{began: time.Now()}
	others, err := t.listGroups(ctx, func(group, partition string) bool {
		return group != t.Kafka.Group && t.control.Consumes(path.Dir(partition))
	})
	if err != nil || len(others) == 0 {
		return found, err
	}
	offsets, err := t.control.Offsets(ctx)
	if err != nil {
		return found, err
	}
	for group, positions := range others {
		// A topic of another cluster, or a deleted one, can have the same name.
		maps.DeleteFunc(positions, func(name string, stored sinkpos.Position) bool { return stored.TopicID != offsets[name].TopicID })
		if len(positions) == 0 {
			delete(others, group)
		}
	}
	own, err := t.listGroups(ctx, func(group, _ string) bool { return group == t.Kafka.Group })
	found.others = others
	found.former = found.formerOf(own[t.Kafka.Group])
	found.formers = formersOf(others, own)
	found.undecided = len(own) == 0 && len(others) > 0
	for _, positions := range others {
		if positions.equal(offsets) {
			found.undecided = false
		}
	}
	return found, err
}

// listGroups returns the wanted positions by group. It leaves out those that only store a refused request.
func (t *target) listGroups(ctx context.Context, isWanted func(group, partition string) bool) (map[string]groupPositions, error) {
	listed, err := t.Database.List(ctx, func(name string) bool { return isWanted(splitName(name)) })
	groups := map[string]groupPositions{}
	for name, stored := range listed {
		if stored.Block.Kind == sinkpos.OtherGroup {
			continue
		}
		group, partition := splitName(name)
		if groups[group] == nil {
			groups[group] = groupPositions{}
		}
		groups[group][partition] = stored
	}
	return groups, err
}

// formerOf returns the other group that the positions continue, or "".
func (l lookup) formerOf(positions groupPositions) string {
	for group := range l.others {
		if positions.continues(group) {
			return group
		}
	}
	return ""
}

// isSuperseded reports whether another group has continued a group, and is nowhere behind it.
func (l lookup) isSuperseded(group string) bool {
	for _, successor := range l.others {
		if successor.continues(group) && !successor.isBehind(l.others[group]) {
			return true
		}
	}
	return false
}

// offsetsOf returns a partition's offset in each other group that is not superseded. It is -1 if that group has positions only for
// other partitions.
func (l lookup) offsetsOf(partition string) map[string]int64 {
	offsets := map[string]int64{}
	for group, positions := range l.others {
		if l.isSuperseded(group) {
			continue
		}
		offsets[group] = -1
		if stored, found := positions[partition]; found {
			offsets[group] = stored.Next
		}
	}
	return offsets
}

func (g groupPositions) equal(offsets map[string]sinkctl.Position) bool {
	for name, stored := range g {
		if offsets[name].Next != stored.Next {
			return false
		}
	}
	return true
}

func (g groupPositions) isBehind(other groupPositions) bool {
	for name, stored := range other {
		if g[name].Next < stored.Next {
			return true
		}
	}
	return false
}

func (g groupPositions) continues(group string) bool {
	former := sinkpos.Hash(group)
	for _, stored := range g {
		if stored.Former == former {
			return true
		}
	}
	return false
}

// splitName takes GROUP/TOPIC/NUMBER. Only the group can contain a slash.
func splitName(name string) (group, partition string) {
	parts := strings.Split(name, "/")
	n := max(0, len(parts)-2)
	return strings.Join(parts[:n], "/"), strings.Join(parts[n:], "/")
}
