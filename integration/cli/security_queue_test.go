//go:build linux

package cli

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// actInQueue is act for the roles of Kafka's queue mode.
func actInQueue(ctx context.Context, t *testing.T, root, f *fixture, role string, hook ownership.Hook) error {
	cfg := f.kafka("worker", hook)
	cfg.Group += "-locks"
	testutil.Must(t, kafka.CreateClaimsTopic(ctx, cfg, root.opts...))
	tenure := func(args string) error {
		return f.commands["kafka"].start(t, strings.Fields("--group="+cfg.Group+" "+args)...).result()
	}
	user := f
	if !strings.HasPrefix(role, "Queue owner") {
		user = root
	}
	own, err := kafka.New(ctx, cfg, user.opts...)
	if err != nil {
		return err
	}
	defer own.Close(t.Context())
	held, err := own.Acquire(ctx, "held")
	if err != nil {
		return err
	}
	defer held.Release(ctx)

	switch role {
	case "Queue observer":
		return errors.Join(tenure("holder held"), tenure("members"))
	case "Queue operator":
		context.AfterFunc(held.Context(), func() { held.Release(ctx) })
		return tenure("revoke --yes held")
	case "Queue owner":
		run := f.commands["kafka"].start(t, "--group="+cfg.Group, "run", "--queue", "job", "--", "true")
		if err := run.result(); err != nil {
			return err
		}
		remedy := "ACL Delete on groups with the prefix " + cfg.Group + "-session-" // The role works without it.
		run.want(0, remedy)
		root.commands["kafka"].start(t, "--group="+cfg.Group, "--backend=kafka", "doctor").want(0, remedy)
		return nil
	}
	output, err := kafka.NewFence(ctx, own, kafka.FenceConfig{})
	if err != nil {
		return err
	}
	defer output.Close()
	w, err := output.TakeOver(ctx, held)
	if err == nil {
		_, err = w.Write(ctx, &kgo.Record{Topic: "receipts"})
	}
	return err
}
