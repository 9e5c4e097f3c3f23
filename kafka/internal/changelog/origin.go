package changelog

import (
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Origin says where a record was first written. It is a header, so a mirror copies it, and earlier releases ignore it.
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

// OriginOf returns the zero value for a record of an earlier release or of another program.
func OriginOf(r *kgo.Record) (o Origin) {
	for _, h := range r.Headers {
		if h.Key == originHeader && json.Unmarshal(h.Value, &o) == nil {
			return o
		}
	}
	return Origin{}
}
