// Command tally runs a Worker from the topic GROUP-in to GROUP-out until SIGTERM. The upgrade test builds it against each library
// since release dcfad77. A release's short hash is the build tag that leaves out what it lacks.
//
//	tally work|relay GROUP BROKERS
//
// A record with the value "bad" becomes a dead letter in GROUP-dead, and one with "fatal" ends the process. Any other record is
// copied.
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

var (
	verbs = map[string]func(context.Context, kafka.Config, kgo.Opt) error{"work": work}
	// features add to the Worker what only later releases have.
	features []func(*kafka.WorkerConfig)
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	cfg := kafka.Config{
		Group: os.Args[2], Owner: "tally", Timing: ownership.Timing{TTL: 6 * time.Second},
		AllowSingleReplica: true, AllowShortSession: true, Hooks: ownership.Hooks{ownership.NewLogHook(nil)},
	}
	if err := verbs[os.Args[1]](ctx, cfg, kgo.SeedBrokers(strings.Split(os.Args[3], ",")...)); err != nil {
		log.Fatal(err)
	}
}

func work(ctx context.Context, base kafka.Config, brokers kgo.Opt) error {
	cfg := kafka.WorkerConfig{Config: base, DeadLetterTopic: base.Group + "-dead"}
	cfg.Topics = []string{cfg.Group + "-in"}
	cfg.Handle = func(_ context.Context, r *kgo.Record) ([]*kgo.Record, error) {
		switch string(r.Value) {
		case "bad":
			return nil, errors.New("bad record")
		case "fatal":
			log.Fatal("fatal record")
		}
		return []*kgo.Record{{Topic: cfg.Group + "-out", Key: r.Key, Value: r.Value}}, nil
	}
	for _, add := range features {
		add(&cfg)
	}
	w, err := kafka.NewWorker(ctx, cfg, brokers)
	if err != nil {
		return err
	}
	<-ctx.Done()
	return w.Close(context.WithoutCancel(ctx))
}
