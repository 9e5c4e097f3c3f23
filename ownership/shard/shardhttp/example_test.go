package shardhttp_test

import (
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/memory"
	"github.com/tenure-go/tenure/ownership/shard"
	"github.com/tenure-go/tenure/ownership/shard/shardhttp"
)

// A replica counts the requests of each shard. Further replicas run the same code, and forward each request to its shard's owner.
func ExampleNewHandler() {
	// load returns a shard's state. Requests for different keys share that state, so the counter is atomic.
	load := func(context.Context, int, *ownership.Tenure) (*atomic.Int64, error) {
		return new(atomic.Int64), nil
	}
	count := func(w http.ResponseWriter, r *http.Request, requests *atomic.Int64) error {
		n := requests.Add(1)
		_, err := fmt.Fprintln(w, r.URL.Path, n)
		return err
	}

	ctx := context.Background()
	store := memory.NewStore(memory.StoreOptions{})
	backend, err := memory.Shards(store, "replica-1") // A service uses cassandra.Shards or kafka.Shards.
	if err != nil {
		log.Fatal(err)
	}
	server := httptest.NewUnstartedServer(nil)
	address := server.Listener.Addr().String() // The other replicas must be able to reach it.
	set := shard.Config{Name: "counters", Size: 32, Address: address}
	member, err := shard.JoinStateful(ctx, backend, set, shard.Lifecycle[*atomic.Int64]{Load: load})
	if err != nil {
		log.Fatal(err)
	}
	routing := shardhttp.Config{
		Key:    func(r *http.Request) string { return r.URL.Path },
		Serial: true, // The requests for one key run one at a time.
	}
	server.Config.Handler, err = shardhttp.NewHandler(member, routing, count)
	if err != nil {
		log.Fatal(err)
	}
	server.Start()

	for range 2 {
		response, err := http.Post(server.URL+"/alice", "", nil) // The request waits until its shard has loaded.
		if err != nil {
			log.Fatal(err)
		}
		if _, err := io.Copy(os.Stdout, response.Body); err != nil {
			log.Fatal(err)
		}
		response.Body.Close()
	}

	// At shutdown, drain first, so that the shards move while the server still forwards requests.
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	if err := member.Drain(ctx); err != nil {
		log.Print(err)
	}
	server.Close()
	if err := member.Close(ctx); err != nil {
		log.Fatal(err)
	}
	// Output:
	// /alice 1
	// /alice 2
}
