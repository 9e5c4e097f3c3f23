package fetch

import (
	"testing"
)

func TestOffsetMetadata(t *testing.T) {
	topic := Topic{Cluster: "c", ID: [16]byte{1}}
	for metadata, want := range map[string]bool{
		"tenure/1 cluster=c topic=01000000000000000000000000000000":      false,
		"tenure/1 cluster=c topic=02000000000000000000000000000000":      true,
		"tenure/1 cluster=mirror topic=02000000000000000000000000000000": false,
		"kgo-member-id": false,
		"":              false,
	} {
		if got := topic.RecreatedSince(metadata); got != want {
			t.Errorf("%q: recreated is %v", metadata, got)
		}
	}
}
