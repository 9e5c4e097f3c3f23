package sink_test

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/sink"
)

func (w *world) hasTopic(name string) bool { return must(w.admin.ListTopics(w.ctx())).Has(name) }

func TestRunCreatesTheClaimsTopicAndCheckDoesNot(t *testing.T) {
	inWorld(t, false, func(w *world) {
		w.cfg.Kafka.Group = "new"
		w.cfg.Kafka.Owner = "a"
		must(sink.Check(w.ctx(), w.cfg))
		if w.hasTopic("new-claims") {
			t.Error("Check has created the claims topic")
		}
		w.pay(6)
		w.consumeAll("a")
	})
}

func TestCheckRefusesANewSinkInTheGroupOfAConsumer(t *testing.T) {
	inWorld(t, false, func(w *world) {
		consumer := must(kgo.NewClient(append(w.cfg.Client, kgo.ConsumerGroup("new"), kgo.ConsumeTopics(topic))...))
		defer consumer.Close()
		time.Sleep(time.Minute)
		w.cfg.Kafka.Group = "new"
		w.cfg.Kafka.Owner = "a"
		if _, err := sink.Check(w.ctx(), w.cfg); err == nil || !strings.Contains(err.Error(), "must not have other consumers") {
			t.Errorf("got %v, want a refusal", err)
		}
		w.inGroup("new")
		must(sink.Check(w.ctx(), w.cfg))
	})
}
