package quarantine

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"maps"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"
)

const version = 1

// memory is how long a crash is remembered at least. It exceeds the usual backoff of a supervisor.
const memory = 15 * time.Minute

// refreshInterval is the step in which expiry times advance. Each step rewrites the hint.
const refreshInterval = 5 * time.Minute

// stored is the value of a hint. Its key is the process's ownership.Owner.
type stored struct {
	Version int     `json:"v"`
	Groups  []group `json:"groups"`
}

type group struct {
	evidence
	Shards [][2]int `json:"shards"` // Ranges: the first and the last shard.
}

// evidence is what is known about the crashes of one shard. That with the highest Seq counts, so a process that clears a shard
// keeps its evidence until the replaced one has expired. Times are Unix milliseconds.
type evidence struct {
	Seq     int    `json:"seq"`
	Expires int64  `json:"expires"`
	Crashes int    `json:"crashes,omitempty"` // Before the trials. It is negative during an immunity.
	Within  int    `json:"within,omitempty"`  // The last of those came within this many ticks of the start.
	Excused bool   `json:"excused,omitempty"` // Rule 3.
	Trials  uint   `json:"trials,omitempty"`  // That ended with a crash.
	Alone   bool   `json:"alone,omitempty"`   // In the last trial.
	Record  Record `json:"record,omitzero"`   // Of the last trial.
	Builds  string `json:"builds,omitempty"`  // That have crashed.
	Began   int64  `json:"began,omitempty"`   // The start of the last trial.
	Early   uint   `json:"early,omitempty"`   // The number of short quarantines; see Guard.nextDelay.
	Delays  uint   `json:"delays,omitempty"`  // The number of other quarantines.
	Until   int64  `json:"until,omitempty"`   // The end of the last one.
}

// Record is the only uncommitted record that a partition's work had. The zero value means that there was no such record.
type Record struct {
	From int64 `json:"from"` // The partition's position before it.
	Next int64 `json:"next"` // Its offset + 1.
	// Input is the index of its topic, among the sorted topics of a co-partitioned Worker.
	Input int `json:"input,omitempty"`
	// Timer is a sinkctl.Timer. It replaces the other fields.
	Timer string `json:"timer,omitempty"`
}

// withCrashes returns evidence of that many crashes and nothing else.
func (v evidence) withCrashes(n int) evidence {
	return evidence{Seq: v.Seq, Expires: v.Expires, Crashes: n}
}

func (v evidence) expired(now time.Time) bool { return now.UnixMilli() >= v.Expires }

func expiry(now time.Time) int64 {
	return now.Truncate(refreshInterval).Add(refreshInterval + memory).UnixMilli()
}

// encode returns "" if there is nothing to store.
func encode(byShard map[int]evidence) string {
	if len(byShard) == 0 {
		return ""
	}
	s := stored{Version: version}
	index := map[evidence]int{}
	for _, shard := range slices.Sorted(maps.Keys(byShard)) {
		i, known := index[byShard[shard]]
		if !known {
			i = len(s.Groups)
			index[byShard[shard]] = i
			s.Groups = append(s.Groups, group{evidence: byShard[shard]})
		}
		s.Groups[i].Shards = AppendShard(s.Groups[i].Shards, shard)
	}
	text, _ := json.Marshal(s) // Strings and numbers cannot fail.
	return string(text)
}

// AppendShard adds a shard to ranges of lower ones.
func AppendShard(ranges [][2]int, shard int) [][2]int {
	if n := len(ranges); n > 0 && ranges[n-1][1] == shard-1 {
		ranges[n-1][1] = shard
		return ranges
	}
	return append(ranges, [2]int{shard, shard})
}

// maxRange keeps a damaged hint from filling the memory.
const maxRange = 1 << 16

// decode returns the newest evidence on each shard. It ignores hints of other versions.
func decode(hints map[string]string, now time.Time) map[int]evidence {
	newest := map[int]evidence{}
	for _, key := range slices.Sorted(maps.Keys(hints)) { // All readers resolve a tie alike.
		var s stored
		if json.Unmarshal([]byte(hints[key]), &s) != nil || s.Version != version {
			continue
		}
		for _, g := range s.Groups {
			if !g.expired(now) {
				g.mergeInto(newest)
			}
		}
	}
	return newest
}

func (g group) mergeInto(newest map[int]evidence) {
	for _, shards := range g.Shards {
		for i := range min(shards[1]-shards[0]+1, maxRange) {
			if shard := shards[0] + i; g.Seq > newest[shard].Seq {
				newest[shard] = g.evidence
			}
		}
	}
}

// Build identifies the program by its modules, its revision and the size of its executable.
var Build = sync.OnceValue(func() string {
	sum := crc32.NewIEEE()
	if info, ok := debug.ReadBuildInfo(); ok {
		fmt.Fprint(sum, info)
	}
	path, _ := os.Executable() // Stat then fails too.
	if file, err := os.Stat(path); err == nil {
		fmt.Fprint(sum, file.Size())
	}
	return fmt.Sprintf("%08x", sum.Sum32())
})

// maxBuilds covers a deployment in a fleet with two architectures.
const maxBuilds = 4

func withBuild(builds, build string) string {
	list := strings.Fields(builds)
	if !slices.Contains(list, build) {
		list = append(list, build)
	}
	return strings.Join(list[max(0, len(list)-maxBuilds):], " ")
}
