//go:build linux

package kafka_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// TestBrokersAnswerUnknownLeaderEpoch checks the answer that the sink's TestUnknownLeaderEpochDoesNotBlock gets from kfake.
func TestBrokersAnswerUnknownLeaderEpoch(t *testing.T) {
	b := newBed(t, 1)
	t.Parallel()
	cl, err := kgo.NewClient(b.opts...)
	testutil.Must(t, err)
	defer cl.Close()
	testutil.Must(t, cl.ProduceSync(minute(t), &kgo.Record{Topic: b.topic()}).FirstErr())
	var request kadm.OffsetForLeaderEpochRequest
	request.Add(b.topic(), 0, 99)
	ends, err := b.admin.OffsetForLeaderEpoch(minute(t), request)
	testutil.Must(t, err)
	if end := ends[b.topic()][0]; end.Err != nil || end.LeaderEpoch != -1 || end.EndOffset != -1 {
		t.Errorf("got %+v; want epoch -1 and offset -1 without an error", end)
	}
}
