// Package slotname names the slots of package kafka, and maps resources to them.
package slotname

import (
	"fmt"
	"hash/fnv"
	"slices"
	"strconv"
	"strings"

	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

// A Mapping has a group's Config.Topics and Config.Slots. With the zero Mapping, each resource is its own slot.
type Mapping struct {
	Topics []string
	Slots  int
}

// SlotOf validates a resource name and returns the name of its slot.
func (m Mapping) SlotOf(resource string) (string, error) {
	if err := ownership.CheckResource(resource); err != nil {
		return "", err
	}
	topic, partition, ok := Split(resource)
	if m.Slots > 0 {
		if ok && topic == m.Topics[0] && int(partition) < m.Slots {
			return resource, nil
		}
		return Join(m.Topics[0], Hash(resource, m.Slots)), nil
	}
	if len(m.Topics) > 0 && (!ok || !slices.Contains(m.Topics, topic)) { // An Observer needs no Topics.
		return "", ownership.Invalid("resource", fmt.Sprintf("%.60q", resource), "must be topic/partition, of one of Config.Topics",
			"name a partition, as in "+Join(m.Topics[0], 0)+"; Config.Slots gives other names to those who have no topic")
	}
	return resource, nil
}

// Hash is 64-bit FNV-1a modulo n. It must never change: processes that disagreed could both own a
// name.
func Hash(name string, n int) int32 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(name))
	return int32(h.Sum64() % uint64(n))
}

// Join returns the name of a partition's slot.
func Join(topic string, partition int32) string {
	return txnclient.TopicPartition{Topic: topic, Partition: partition}.String()
}

// Split is the inverse of Join.
func Split(name string) (topic string, partition int32, ok bool) {
	i := strings.LastIndexByte(name, '/')
	if i < 0 {
		return "", 0, false
	}
	n, err := strconv.ParseInt(name[i+1:], 10, 32)
	if err != nil || n < 0 || strconv.FormatInt(n, 10) != name[i+1:] {
		return "", 0, false
	}
	return name[:i], int32(n), true
}
