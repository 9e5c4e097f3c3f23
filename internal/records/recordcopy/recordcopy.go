// Package recordcopy copies Kafka records for the user's callbacks, which may change them. Tenure keeps the originals, so that a
// retry, a rejection and the stored position do not depend on such changes.
//
// A copy has its own fields and its own list of headers. It shares the bytes of the key, the value and the headers' values.
package recordcopy

import "github.com/twmb/franz-go/pkg/kgo"

// Of returns a copy of r.
func Of(r *kgo.Record) *kgo.Record {
	copied := new(kgo.Record)
	copyTo(copied, r, nil)
	return copied
}

// All returns a new slice with a copy of each record. The number of its allocations does not depend on the number of records.
func All(records []*kgo.Record) []*kgo.Record {
	headers := 0
	for _, r := range records {
		headers += len(r.Headers)
	}
	spare := make([]kgo.RecordHeader, headers)
	structs := make([]kgo.Record, len(records))
	copies := make([]*kgo.Record, len(records))
	for i, r := range records {
		copies[i] = &structs[i]
		spare = copyTo(copies[i], r, spare)
	}
	return copies
}

// copyTo puts the copy's headers into spare if they fit, and returns the rest of it. It limits their capacity, so that an appended
// header overwrites none of another record.
func copyTo(to, r *kgo.Record, spare []kgo.RecordHeader) (rest []kgo.RecordHeader) {
	*to = *r
	if r.Headers == nil {
		return spare
	}
	n := len(r.Headers)
	if n > len(spare) {
		spare = make([]kgo.RecordHeader, n)
	}
	to.Headers = spare[:n:n]
	copy(to.Headers, r.Headers)
	return spare[n:]
}
