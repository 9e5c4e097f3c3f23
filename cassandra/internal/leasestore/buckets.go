package leasestore

import (
	"fmt"
	"hash/fnv"
)

// Buckets is the number of buckets, or 0 for one bucket per resource.
type Buckets int

func (b Buckets) perResource() bool { return b == 0 }

// of returns the bucket of a resource. It is part of the stored format.
func (b Buckets) of(resource string) string {
	if b.perResource() {
		return resource
	}
	h := fnv.New64a()
	_, _ = h.Write([]byte(resource))
	return fmt.Sprintf("bucket-%d-of-%d", h.Sum64()%uint64(b), int(b))
}
