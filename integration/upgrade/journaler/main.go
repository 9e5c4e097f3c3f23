// Command journaler acquires a resource, and makes each statement one write of its journal. The upgrade test builds it against a
// release too.
//
//	journaler HOSTS KEYSPACE TABLE STATEMENT...
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"strings"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/upgrade/setting"
	"github.com/tenure-go/tenure/ownership"
)

func main() {
	if err := run(context.Background(), strings.Split(os.Args[1], ","), os.Args[2], os.Args[3], os.Args[4:]); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, hosts []string, keyspace, table string, statements []string) (err error) {
	cfg := cassandra.Config{Keyspace: keyspace, Owner: "journaler", AllowSingleReplica: setting.OnOneNode()}
	db, err := cassandra.Open(ctx, gocql.NewCluster(hosts...), cfg)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.Close(ctx)) }()
	journal, err := db.Journal(ctx, table)
	if err != nil {
		return err
	}
	_, err = ownership.WithLock(ctx, db, table, time.Minute, func(ctx context.Context, t *ownership.Tenure) error {
		w, err := journal.TakeOver(ctx, t, t.Resource())
		if err != nil {
			return err
		}
		for _, statement := range statements {
			if _, err := w.Write(ctx, cassandra.CQL(statement)); err != nil {
				return err
			}
		}
		return nil
	})
	return err
}
