// Command elector takes part in a leader election on Kafka until SIGTERM. The upgrade test builds it against each
// released library, so it must use only the first release's API.
//
//	elector GROUP SLOTS KAFKA_BROKERS
//
// It prints "started" when New has returned, and "elected" at the start of each term. Each line continues with the
// token and the time.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/upgrade/setting"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	if err := run(ctx); err != nil && ctx.Err() == nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) error {
	slots, err := strconv.Atoi(os.Args[2])
	if err != nil {
		return err
	}
	cfg := kafka.Config{Group: os.Args[1], AllowSingleReplica: setting.OnOneNode(), Slots: slots, Owner: "elector", Timing: ownership.Timing{TTL: 6 * time.Second}}
	own, err := kafka.New(ctx, cfg, kgo.SeedBrokers(strings.Split(os.Args[3], ",")...))
	if err != nil {
		return err
	}
	defer own.Close(context.WithoutCancel(ctx))
	report("started", 0)
	return ownership.Run(ctx, own, "leader", func(ctx context.Context, t *ownership.Tenure) error {
		report("elected", t.Token())
		<-ctx.Done()
		return nil
	})
}

func report(event string, token ownership.Token) { fmt.Println(event, token, time.Now().UnixNano()) }
