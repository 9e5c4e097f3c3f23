// Package replication keeps Tenure's tables safe when the replication of their keyspace changes.
package replication

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Replicas is the number of replicas that take part in a quorum, by data centre. SimpleStrategy uses the empty name.
type Replicas map[string]int

// Deciding returns the replicas of one data centre, or all if dataCenter is empty.
func Deciding(byDataCenter map[string]int, dataCenter string) Replicas {
	deciding := Replicas{}
	for name, n := range byDataCenter {
		if n > 0 && (dataCenter == "" || name == dataCenter) {
			deciding[name] = n
		}
	}
	return deciding
}

func (r Replicas) total() (n int) {
	for _, count := range r {
		n += count
	}
	return n
}

// Overlaps reports whether every quorum of r shares a replica with every quorum of other. Otherwise a read under one can
// miss a write under the other.
func (r Replicas) Overlaps(other Replicas) bool {
	shared := 0
	for name, n := range r {
		shared += min(n, other[name])
	}
	all := r.total() + other.total() - shared
	return quorum(r.total())+quorum(other.total()) > all
}

func quorum(replicas int) int { return replicas/2 + 1 }

func (r Replicas) String() string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(r)) {
		if name == "" {
			parts = append(parts, fmt.Sprint(r[name]))
		} else {
			parts = append(parts, fmt.Sprintf("%d in %s", r[name], name))
		}
	}
	return strings.Join(parts, " and ")
}
