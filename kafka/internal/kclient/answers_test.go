package kclient_test

import (
	"context"
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/kafka/internal/kclient"
)

func TestOnlyAnAnswerFailsAFetch(t *testing.T) {
	for _, outage := range []kgo.FetchPartition{
		{HighWatermark: 1},
		{Err: errors.New("no upstream")},
		{Err: context.DeadlineExceeded},
		{Err: kerr.SaslAuthenticationFailed},
		{Err: kerr.NotLeaderForPartition, HighWatermark: 1},
	} {
		if err := kclient.FetchFailure(outage); err != nil {
			t.Errorf("%v is no outage", err)
		}
	}
	for _, answer := range []kgo.FetchPartition{
		{Err: kerr.OffsetOutOfRange},
		{Err: kerr.TopicAuthorizationFailed},
		{Err: &kgo.ErrDataLoss{}},
		{Err: errors.New("unknown batch magic"), HighWatermark: 1},
	} {
		if kclient.FetchFailure(answer) == nil {
			t.Errorf("%v is an outage", answer.Err)
		}
	}
}
