package main

import (
	"flag"
	"fmt"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/tenure-go/tenure/examples/internal/example"
)

// Requests go to every replica while the shards spread out, and no increment fails, is lost or is repeated.
func TestAnyReplicaServesAnyKey(t *testing.T) {
	for _, backend := range []string{"cassandra", "kafka"} {
		t.Run(backend, func(t *testing.T) {
			if err := flag.Set("backend", backend); err != nil {
				t.Fatal(err)
			}
			urls := example.Start(t, run).Await(3, `http://\S+/counters/`)
			counters, owners := map[int]int{}, map[string]bool{}
			for i, end := 0, time.Now().Add(time.Minute); len(owners) < 3 || len(counters) < 31 || counters[0] < 3; i++ {
				time.Sleep(10 * time.Millisecond)
				response, err := http.Post(fmt.Sprint(urls[i%3][0], i%31), "", nil)
				if err != nil || time.Now().After(end) {
					t.Fatalf("owners so far %v: %v", owners, err)
				}
				body, _ := io.ReadAll(response.Body)
				response.Body.Close()
				counters[i%31]++
				var value int
				var shard, owner string
				if _, err := fmt.Sscanf(string(body), "%d (%s on %s", &value, &shard, &owner); err != nil || value != counters[i%31] {
					t.Fatalf("got %q, want value %d", body, counters[i%31])
				}
				owners[owner] = true
			}
		})
	}
}
