package quarantine

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/hint"
)

// Suspects returns the shards whose owners keep crashing. A shard is none once it has outlasted its trial or rule 1.
func Suspects(ctx context.Context, store hint.Store, scope string) (map[int]bool, error) {
	hints, err := store.Hints(ctx, scope)
	if err != nil {
		return nil, fmt.Errorf("reading the recent crashes: %w", err)
	}
	suspects := map[int]bool{}
	for shard, v := range decode(hints, time.Now()) {
		// A live owner's hint includes a crash that has not happened, so a candidate has had at least two. A candidate that waits
		// shows an immunity or an excuse; see Guard.afterCrash.
		if v.isCandidate() || v.Crashes < 0 || v.Excused {
			suspects[shard] = true
		}
	}
	return suspects, nil
}

// TopicsScope returns the scope of a Kafka group with these sorted topics. Other topics give the partitions other numbers.
// A group with a pattern has no topics here.
func TopicsScope(topics []string) string {
	return fmt.Sprintf("crashes-%08x", crc32.ChecksumIEEE([]byte(strings.Join(topics, ","))))
}

// PartitionNumber returns the shard that stands for a partition of one of the sorted topics. Without topics, as in a group with a
// pattern, the number depends only on the partition, so it stays when other topics come and go.
func PartitionNumber(topics []string, topic string, partition int32) int {
	if len(topics) == 0 {
		return firstNumber(topic) + int(partition)
	}
	i, _ := slices.BinarySearch(topics, topic)
	return int(partition)*len(topics) + i
}

// firstNumber returns the number of a topic's partition 0. It is stored, so it must never change. It leaves half of the range for the
// other partitions.
func firstNumber(topic string) int {
	sum := sha256.Sum256([]byte(topic))
	return int(binary.BigEndian.Uint64(sum[:]) % (math.MaxInt / 2))
}
