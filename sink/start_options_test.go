package sink_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestLargeFetchesKeepTheStartOffset(t *testing.T) {
	inWorld(t, false, func(w *world) {
		w.send(&kgo.Record{Topic: topic, Key: []byte("a0"), Value: []byte("1000")})
		time.Sleep(time.Minute)
		from := kgo.NewOffset().AfterMilli(time.Now().UnixMilli())
		w.pay(3)
		w.start("a", startingAt(kgo.ConsumeStartOffset(from)), startingAt(kgo.FetchMaxBytes(200<<20)), startingAt(kgo.BrokerMaxReadBytes(300<<20)))
		w.settled()
	})
}
