package kafka

import (
	"fmt"
	"hash/fnv"
	"slices"
	"strconv"
	"strings"

	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

// slotOf validates a resource name and returns the name of its slot.
func (o *Ownership) slotOf(resource string) (string, error) { return slotOf(&o.cfg, resource) }

func slotOf(cfg *Config, resource string) (string, error) {
	if err := ownership.CheckResource(resource); err != nil {
		return "", err
	}
	topic, partition, ok := splitSlot(resource)
	if cfg.Slots > 0 {
		if ok && topic == cfg.Topics[0] && int(partition) < cfg.Slots {
			return resource, nil
		}
		return slotName(cfg.Topics[0], hashSlot(resource, cfg.Slots)), nil
	}
	if len(cfg.Topics) > 0 && (!ok || !slices.Contains(cfg.Topics, topic)) { // An Observer needs no Topics.
		return "", ownership.Invalid("resource", fmt.Sprintf("%.60q", resource), "must be topic/partition, of one of Config.Topics",
			"name a partition, as in "+slotName(cfg.Topics[0], 0)+"; Config.Slots gives other names to those who have no topic")
	}
	return resource, nil
}

// hashSlot is 64-bit FNV-1a modulo n. It must never change: processes that disagreed could both own a
// name.
func hashSlot(name string, n int) int32 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(name))
	return int32(h.Sum64() % uint64(n))
}

func slotName(topic string, partition int32) string {
	return txnclient.TopicPartition{Topic: topic, Partition: partition}.String()
}

// splitSlot is the inverse of slotName.
func splitSlot(name string) (topic string, partition int32, ok bool) {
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
