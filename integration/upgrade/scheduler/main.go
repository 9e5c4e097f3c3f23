// Command scheduler is a replica of a scheduled job until SIGTERM. The upgrade test builds it against each library since release
// b1cf6ea, so it must use only that release's API.
//
//	scheduler cassandra|kafka HOSTS KEYSPACE|GROUP JOB FILE
//
// The job has a tick every second, and a run lasts while FILE exists. It prints "tick" with the tick and the time when a run starts.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/schedule"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) { // The servers can be too busy for the start.
		log.Print(run(ctx))
	}
}

func run(ctx context.Context) error {
	own, err := open(ctx)
	if err != nil {
		return err
	}
	defer own.Close(context.WithoutCancel(ctx))
	return schedule.Run(ctx, own, schedule.Job{Name: os.Args[4], Schedule: schedule.Every(time.Second), Run: work, ShutdownGrace: time.Minute})
}

func open(ctx context.Context) (ownership.Ownership, error) {
	hosts := strings.Split(os.Args[2], ",")
	name := os.Args[3]
	single := len(hosts) == 1
	hooks := ownership.Hooks{ownership.NewLogHook(nil)}
	if os.Args[1] == "kafka" {
		cfg := kafka.Config{Group: name, Owner: "scheduler", Hooks: hooks, AllowSingleReplica: single, AllowShortSession: single}
		return kafka.New(ctx, cfg, kgo.SeedBrokers(hosts...))
	}
	return cassandra.Open(ctx, gocql.NewCluster(hosts...), cassandra.Config{Keyspace: name, Owner: "scheduler", Hooks: hooks, AllowSingleReplica: single})
}

func work(ctx context.Context, _ *ownership.Tenure, tick time.Time) error {
	fmt.Println("tick", tick.UnixNano(), time.Now().UnixNano())
	for ctx.Err() == nil {
		if _, err := os.Stat(os.Args[5]); err != nil {
			break
		}
		time.Sleep(50 * time.Millisecond)
	}
	return nil
}
