//go:build linux

package kafka_test

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func testPatternFollowsItsACLs(r *restrictedWorker) {
	t := r.t
	prefix := r.group + ".db."
	r.cfg.Topics = nil
	r.cfg.TopicPattern = strings.ReplaceAll(prefix, ".", `\.`) + ".*"
	r.grantRole("Read topic orders")
	r.allow(kadm.NewACLs().Topics(prefix + "readable").Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternPrefixed))
	r.allow(kadm.NewACLs().Topics(prefix + "visible").Operations(kadm.OpDescribe).ResourcePatternType(kadm.ACLPatternPrefixed))
	testutil.Must(t, r.start(""))

	producer := r.client(t, kgo.UnknownTopicRetries(100))
	for _, name := range []string{"hidden", "visible", "readable-kept", "readable-deleted"} {
		r.createTopic(t, prefix+name, 1, 1, nil)
		testutil.Must(t, producer.ProduceSync(minute(t), &kgo.Record{Topic: prefix + name}).FirstErr())
	}
	testutil.Until(t, 2*time.Minute, "the Worker reads two topics, and names the missing ACL of a third", func() bool {
		namesACL := func(err error) bool { return strings.Contains(err.Error(), "Read on topic "+prefix+"visible") }
		return r.progress.Load() >= 2 && slices.ContainsFunc(r.warnings(), namesACL)
	})

	// A broker answers a fetch at once while its session has a deleted topic.
	for _, name := range []string{"visible", "readable-deleted"} {
		_, err := r.admin.DeleteTopic(minute(t), prefix+name)
		testutil.Must(t, err)
	}
	testutil.Await(t, 2*time.Minute, func() error {
		before := r.fetches.Load()
		time.Sleep(3 * time.Second)
		n := r.fetches.Load() - before
		t.Log(n, "fetches in 3 s")
		if n > 60 {
			return fmt.Errorf("%d fetches in 3 s", n)
		}
		return nil
	})
	before := r.progress.Load()
	testutil.Must(t, producer.ProduceSync(minute(t), &kgo.Record{Topic: prefix + "readable-kept"}).FirstErr())
	testutil.Until(t, time.Minute, "the Worker reads the remaining topic", func() bool { return r.progress.Load() > before })
}
