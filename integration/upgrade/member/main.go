// Command member is a member of a shard set until SIGTERM. The upgrade test builds it against each library since release
// b1cf6ea, so it must use only that release's API.
//
//	member cassandra|kafka HOSTS KEYSPACE|GROUP SET OWNER [ERROR]
//
// With ERROR, the work of every shard fails with that text. It prints "working" when work starts, and "probation/OWNER" when
// it sees a member on probation. Each line continues with a number and the time.
package main

import (
	"context"
	"errors"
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
	"github.com/tenure-go/tenure/integration/upgrade/setting"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	err := run(ctx)
	for errors.Is(err, context.DeadlineExceeded) { // The servers were too busy for the start.
		log.Print(err)
		err = run(ctx)
	}
	if err != nil && ctx.Err() == nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) error {
	backend, err := connect(ctx)
	if err != nil {
		return err
	}
	set := os.Args[4]
	member, err := shard.Join(ctx, backend, shard.Config{Name: set, Size: 4}, work)
	if err != nil {
		return err
	}
	defer member.Close(context.WithoutCancel(ctx))
	router, err := shard.AwaitRouter(ctx, backend, set)
	if err != nil {
		return err
	}
	defer router.Close(context.WithoutCancel(ctx))
	for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
		for _, m := range router.Members() {
			if m.Probation {
				report("probation/"+m.Owner.Name, 0)
			}
		}
	}
	return nil
}

func connect(ctx context.Context) (shard.Backend, error) {
	hosts := strings.Split(os.Args[2], ",")
	name := os.Args[3]
	owner := os.Args[5]
	timing := ownership.Timing{TTL: 8 * time.Second}
	hooks := ownership.Hooks{ownership.NewLogHook(nil)}
	if os.Args[1] == "kafka" {
		cfg := kafka.Config{Group: name, AllowSingleReplica: setting.OnOneNode(), Owner: owner, Timing: timing, Hooks: hooks}
		setting.SessionFile(&cfg)
		return kafka.Shards(cfg, kgo.SeedBrokers(hosts...))
	}
	cfg := cassandra.Config{Keyspace: name, AllowSingleReplica: setting.OnOneNode(), Owner: owner, Timing: timing, Hooks: hooks}
	setting.SessionFile(&cfg)
	session, err := cassandra.Connect(ctx, gocql.NewCluster(hosts...), cfg)
	if err != nil {
		return nil, err
	}
	return cassandra.Shards(ctx, session, cfg)
}

func work(ctx context.Context, number int, _ *ownership.Tenure) error {
	if len(os.Args) > 6 {
		return errors.New(os.Args[6])
	}
	report("working", number)
	<-ctx.Done()
	return nil
}

func report(event string, number int) { fmt.Println(event, number, time.Now().UnixNano()) }
