package main

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

// background starts a command that runs until the test ends, and returns a function that waits for its output.
func (c cli) background(args ...string) (await func(text string)) {
	out, done := new(transcript), make(chan struct{})
	go func() {
		defer close(done)
		c.execute(c.Context(), args, strings.NewReader(""), out, out)
	}()
	c.Cleanup(func() { <-done })
	return func(text string) {
		c.Helper()
		testutil.Until(c.T, patience, args[0]+" shows "+text, func() bool { return strings.Contains(out.String(), text) })
	}
}

func TestForcedRevocationIsShown(t *testing.T) {
	testutil.SkipIfShort(t)
	t.Parallel()
	testutil.Bubble(t, func(t *testing.T) {
		c, _, db := onVirtualCassandra(t)
		own, err := cassandra.New(t.Context(), db, cassandra.Config{Keyspace: "app", Owner: "worker", AllowSingleReplica: true, Timing: ownership.Timing{TTL: 7 * time.Second}})
		testutil.Must(t, err)
		defer own.Close(context.Background())
		tenures, err := own.TryAcquireMany(t.Context(), []string{"job", "other"})
		testutil.Must(t, err)
		watch := c.background("watch", "job")
		watch("worker#")
		for _, args := range []string{"revoke --force --yes job", "holder job", "list other", "revoke --force --yes job"} {
			c.want(0, "(revoked; may run until 2", strings.Fields(args)...)
		}
		c.want(0, "revoked", "history", "job")
		var row holderRow
		testutil.Must(t, json.Unmarshal([]byte(c.want(0, `"revoked":true,"revoked_until":"`, "holder", "job", "--json")), &row))
		if row.Token != tenures[0].Token() || row.Until.Before(tenures[0].Deadline()) || time.Until(row.Until) > 10*time.Second {
			t.Errorf("%+v; the safe deadline is %v", row, tenures[0].Deadline())
		}
		watch("revoked")
		watch("(vacant)")
		testutil.Until(t, patience, "nothing is listed", func() bool { return c.want(0, "", "list", "--json") == "" })
	})
}

func TestRevocationOnKafkaIsShown(t *testing.T) {
	t.Parallel()
	testutil.Bubble(t, func(t *testing.T) {
		c, fake := onVirtualKafka(t)
		backend, err := kafka.Shards(kafka.Config{Owner: "worker", Replicas: 1, AllowSingleReplica: true, Timing: ownership.Timing{TTL: time.Minute}}, fake.options()...)
		testutil.Must(t, err)
		work, finish := context.WithCancel(t.Context())
		member, err := shard.Join(t.Context(), backend, shard.Config{Name: "set", Size: 1}, func(ctx context.Context, _ int, _ *ownership.Tenure) error {
			<-work.Done()
			<-ctx.Done()
			return nil
		})
		t.Cleanup(func() { member.Close(context.Background()) })
		defer finish()
		testutil.Must(t, err)
		const slot = "tenure-shards-set-slots/0"
		watch := c.background("watch", slot)
		watch("worker#")
		revoke := c.background("revoke", "--yes", slot)
		watch("revoked")
		for _, args := range []string{"holder " + slot, "holder set/0", "list", "status shards set --routes"} {
			c.want(0, "(revoked; held until its work ends)", strings.Fields(args)...)
			c.want(0, `"revoked":true`, strings.Fields(args+" --json")...)
		}
		finish()
		revoke("RESOURCE")
		testutil.Until(t, patience, "the next tenure is not shown as revoked", func() bool {
			out := c.want(0, "", "holder", slot)
			return strings.Contains(out, "worker#") && !strings.Contains(out, "revoked")
		})
	})
}
