package changelog

import (
	"context"
	"encoding/json"
	"io"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/kafka/internal/txnclient"
)

// Origin says where a record was first written. It is a header, so a mirror copies it.
type Origin struct {
	Cluster string `json:"cluster"`
	Group   string `json:"group,omitempty"`
}

// originHeader has the version of the format.
const originHeader = "tenure/1 origin"

// Set replaces the headers of a record.
func (o Origin) Set(r *kgo.Record) {
	value, _ := json.Marshal(o) // Strings always encode.
	r.Headers = []kgo.RecordHeader{{Key: originHeader, Value: value}}
}

// OriginOf returns the zero value for a record without that header.
func OriginOf(r *kgo.Record) (o Origin) {
	for _, h := range r.Headers {
		if h.Key == originHeader && json.Unmarshal(h.Value, &o) == nil {
			return o
		}
	}
	return Origin{}
}

// FirstOrigin commits a barrier to partition 0, and returns the Origin of that partition's first record. So
// all partitions agree on a new topic's first user, even if two groups start at once.
func (r *Reader) FirstOrigin(ctx context.Context, topic string, commit func(*kgo.Record) error) (first Origin, _ error) {
	at := txnclient.TopicPartition{Topic: topic}
	end, err := Barrier(at, commit)
	if err != nil {
		return Origin{}, err
	}
	err = r.Read(ctx, at, 0, end, func(records []*kgo.Record, _ int64) error {
		if len(records) == 0 {
			return nil
		}
		first = OriginOf(records[0])
		return io.EOF
	})
	if err == io.EOF {
		return first, nil
	}
	return first, err
}
