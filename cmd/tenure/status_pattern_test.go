package main

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/hint"
	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/sharding/quarantine"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
)

func withPattern(pattern string) setting {
	return func(c *kafka.WorkerConfig) {
		c.Topics = nil
		c.TopicPattern = pattern
		c.StateTopic = ""
	}
}

func (s *site) addTopic(topic, values string) {
	s.must(s.admin.CreateTopic(s.Context(), 1, 1, nil, topic))
	s.send(topic, values)
}

func (s *site) wantStatusWithout(topic string) {
	s.Helper()
	if status := s.want(0, "orders/0", "status", "sink", "app"); strings.Contains(status, topic) {
		s.Errorf("the status has %s:\n%s", topic, status)
	}
}

func TestStatusFollowsAPattern(t *testing.T) {
	onEachSite(t, map[string]func(*site){
		"new and deleted topics": func(s *site) {
			a := s.startAdder("app", withPattern("orders.*"))
			s.addTopic("orders-east", "8")
			settle()
			s.want(0, "orders-east/0  worker", "status", "sink", "app")
			s.wantHealthy()

			a.stop()
			s.must(s.admin.DeleteTopic(s.Context(), "orders-east"))
			s.wantStatusWithout("orders-east")
			s.addTopic("orders-west", "16 32")
			s.want(0, `"partition":"orders-west/0","owner":"","offset":0,"end":2,"lag":2`, "status", "sink", "app", "--json")

			s.startAdder("app", stateIn("")).stop()
			s.wantStatusWithout("orders-west")
		},
		"no match": func(s *site) {
			s.startAdder("app", withPattern("db.*"))
			s.wantHealthy()
			s.want(1, "pattern `db.*` matches no visible topic", "status", "sink", "app")
		},
		"crash loop": func(s *site) {
			s.startAdder("app", withPattern("orders|refunds")).stop()
			o, err := kafka.NewObserver(s.Context(), kafka.Config{Group: "app"}, s.fake.options()...)
			testutil.Must(s.T, err)
			defer o.Close(s.Context())
			number := strconv.Itoa(quarantine.PartitionNumber(nil, "refunds", 0))
			value := strings.Replace(crashHint(100, `"crashes":3,"within":30`), "0,0", number+","+number, 1)
			h := hint.Hint{Scope: quarantine.TopicsScope(nil), Key: "crashed", Value: value, TTL: time.Hour}
			testutil.Must(s.T, access.Of(o).SinkControl().PutHint(s.Context(), h))
			s.overview(1, "CRASHING partition refunds/0")
		},
	})
}
