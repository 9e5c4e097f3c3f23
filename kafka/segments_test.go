package kafka

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/tenure-go/tenure/internal/drivers/compacted"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
)

const (
	gibibyte = "1073741824"
	week     = "604800000"
)

func TestNewClaimsTopicsHaveSmallSegmentsInEveryMode(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		_, opts := fakeBrokers(t, 3)
		for retention, configs := range map[string][]Config{
			"600000":   {{Group: "queue"}},
			"86400000": {{Group: "slots", Slots: 2}, {Group: "topics", Topics: []string{"work"}}},
		} {
			for _, cfg := range configs {
				testutil.Must(t, CreateClaimsTopic(testContext(t), cfg, opts...))
				is, err := kclient.DescribeSettings(testContext(t), admin(t, opts), cfg.Group+"-claims")
				if err != nil || is[segmentBytes] != "16777216" || is[compacted.SegmentMillis] != "3600000" || is[compacted.TombstoneRetention] != retention {
					t.Errorf("%s: created with %v, %v", cfg.Group, is, err)
				}
			}
		}
	})
}

func TestStartWarnsOnceOfLargeSegments(t *testing.T) {
	eachMode(t, func(t *testing.T, w *world) {
		large := []kadm.AlterConfig{{Name: segmentBytes, Value: new(gibibyte)}, {Name: compacted.SegmentMillis, Value: new(week)}}
		_, err := w.Admin().AlterTopicConfigs(w.Ctx(), large, "g-claims")
		testutil.Must(t, err)
		a := w.start("a")
		w.release(a.acquire("work/0"))
		time.Sleep(time.Minute)
		if n := a.Heard("tenure schema apply --group=g"); n != 1 {
			t.Errorf("%d warnings", n)
		}
	})
}

func TestOnlyKnownLargeSegmentsCauseAWarning(t *testing.T) {
	for _, c := range []struct {
		name, size, age string
		slots           int
		warns           bool
	}{
		{"the brokers' defaults", gibibyte, week, 1, true},
		{"the largest size that Tenure sets", "67108864", week, 1, false},
		{"young segments with slots", gibibyte, "3600000", 1, false},
		{"young segments in the queue mode", gibibyte, "3600000", 0, true},
		{"a hidden age", gibibyte, "", 1, false},
		{"hidden settings", "", "", 0, false},
	} {
		var r Report
		cfg := Config{Group: "g", Slots: c.slots}.withDefaults()
		settings := map[string]string{segmentBytes: c.size, compacted.SegmentMillis: c.age}
		r.checkClaimsTopic(cfg, topicDescription{partitions: 1, replicas: 3, settings: settings})
		if warns := len(r.Findings) > 0; warns != c.warns || r.Err() != nil {
			t.Errorf("%s: %v", c.name, r)
		}
	}
}

func TestRemedyForLargeSegmentsNamesTheTopic(t *testing.T) {
	cfg := Config{Group: "it's mine", ClaimsTopic: "locks", AllowSingleReplica: true}
	const want = `tenure schema apply --group='it'\''s mine' --claims-topic=locks --allow-single-replica`
	if remedy := cfg.segmentsRemedy(); !strings.HasSuffix(remedy, want) {
		t.Error(remedy)
	}
}
