// Command mover moves the shards of a new set to a second member. It prints for each shard the nanoseconds from the end of its
// work to its next start, as a JSON array. It also compiles against the previous release.
//
//	mover KEYSPACE SET NODE...
package main

import (
	"context"
	"encoding/json"
	"log"
	"os"
	"sync"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

const size = 256

func main() {
	if len(os.Args) < 4 {
		log.Fatal("usage: mover KEYSPACE SET NODE...")
	}
	ctx := context.Background()
	var stopped sync.Map
	starts := make(chan time.Duration, 2*size)
	work := func(ctx context.Context, n int, _ *ownership.Tenure) error {
		at, _ := stopped.LoadOrStore(n, time.Now())
		starts <- time.Since(at.(time.Time))
		<-ctx.Done()
		stopped.Store(n, time.Now())
		return nil
	}
	collect := func() (gaps []time.Duration) {
		for range size {
			gaps = append(gaps, <-starts)
		}
		return gaps
	}
	giver := join(ctx, "giver", work)
	collect()
	receiver := join(ctx, "receiver", work)
	exitOn(giver.Drain(ctx))
	exitOn(json.NewEncoder(os.Stdout).Encode(collect()))
	exitOn(giver.Close(ctx))
	exitOn(receiver.Close(ctx))
}

// join starts a member with connections of its own.
func join(ctx context.Context, owner string, work shard.Work) *shard.Member {
	cfg := cassandra.Config{Keyspace: os.Args[1], Owner: owner}
	db, err := cassandra.Connect(ctx, gocql.NewCluster(os.Args[3:]...), cfg)
	exitOn(err)
	backend, err := cassandra.Shards(ctx, db, cfg)
	exitOn(err)
	member, err := shard.Join(ctx, backend, shard.Config{Name: os.Args[2], Size: size}, work)
	exitOn(err)
	return member
}

func exitOn(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
