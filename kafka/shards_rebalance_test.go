package kafka

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/drivers/kafkaname"
	"github.com/tenure-go/tenure/internal/testing/shardtest"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/kafka/internal/slotgroup"
)

// logTrigger is a logger that runs a function in the client's goroutine whenever that logs the message.
type logTrigger struct {
	message string
	run     func()
}

func (logTrigger) Level() kgo.LogLevel { return kgo.LogLevelInfo }

func (l logTrigger) Log(_ kgo.LogLevel, message string, _ ...any) {
	if message == l.message {
		l.run()
	}
}

// Each member that gives up shards appends a hint, so some hints arrive when the rebalance that they ask for is ending.
func TestLateHintStartsNoSecondRebalance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		producer, err := kgo.NewClient(append(w.Opts(w.Dial), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
		testutil.Must(t, err)
		defer producer.Close()
		claimsTopic := kafkaname.Claims(kafkaname.Shards("", "set"))
		announce := func(generation int32) {
			if err := claimlog.AppendHints(w.Ctx(), producer, claimsTopic, slotgroup.RebalanceHint(generation)); err != nil {
				t.Error(err)
			}
			time.Sleep(time.Second)
		}
		var assignments atomic.Int32
		afterSync := logTrigger{"synced", func() {
			if assignments.Add(1) == 2 {
				announce(1)
			}
		}}
		w.joinShards("a", 1, shardtest.NewLedger(t).Work, kgo.WithLogger(afterSync))
		time.Sleep(time.Minute)

		for generation := range int32(2) {
			announce(generation + 1)
			time.Sleep(time.Minute)
			if got, want := assignments.Load(), generation+2; got != want {
				t.Fatalf("%d assignments after the hint for generation %d, want %d", got, generation+1, want)
			}
		}
	})
}
