// Command leader is the service of docs/guides/sql.md on either backend, with default timeouts. The upgrade test builds it against the
// previous release too.
//
//	leader cassandra|kafka HOSTS KEYSPACE|GROUP RESOURCE POSTGRES_URL
//
// It prints "started" when it competes, and "wrote" after each write. Each line continues with the token and the time.
package main

import (
	"context"
	"database/sql"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/gocql/gocql"
	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/upgrade/setting"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/sqlfence"
)

func main() { log.Fatal(run(context.Background())) }

func run(ctx context.Context) error {
	db, err := sql.Open("pgx", os.Args[5])
	if err != nil {
		return err
	}
	f, err := sqlfence.New(ctx, db, sqlfence.Config{Dialect: sqlfence.PostgreSQL})
	if err != nil {
		return err
	}
	own, err := open(ctx, os.Args[1], strings.Split(os.Args[2], ","), os.Args[3])
	if err != nil {
		return err
	}
	report("started", 0)
	return ownership.Run(ctx, own, os.Args[4], func(ctx context.Context, t *ownership.Tenure) error {
		w, err := f.TakeOver(ctx, t, t.Resource())
		if err != nil {
			return err
		}
		for {
			if _, err := w.Write(ctx, func(context.Context, *sql.Tx) error { return nil }); err != nil {
				return err
			}
			report("wrote", t.Token())
			select {
			case <-ctx.Done():
				return nil
			case <-time.After(time.Second):
			}
		}
	})
}

func open(ctx context.Context, kind string, hosts []string, name string) (ownership.Ownership, error) {
	if kind == "kafka" {
		return kafka.New(ctx, kafka.Config{Group: name, Owner: "leader", AllowSingleReplica: setting.OnOneNode()}, kgo.SeedBrokers(hosts...))
	}
	cfg := cassandra.Config{Keyspace: name, Owner: "leader", AllowSingleReplica: setting.OnOneNode()}
	session, err := cassandra.Connect(ctx, gocql.NewCluster(hosts...), cfg)
	if err != nil {
		return nil, err
	}
	return cassandra.New(ctx, session, cfg)
}

func report(event string, token ownership.Token) { fmt.Println(event, token, time.Now().UnixNano()) }
