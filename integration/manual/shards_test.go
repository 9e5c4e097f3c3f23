package manual

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
	"github.com/tenure-go/tenure/ownership/shard/shardhttp"
)

// docs/guides/sharding.md
func TestEachReplicaRoutesRequestsToTheOwnerOfTheShard(t *testing.T) {
	t.Parallel()
	onBoth(t, lasting, func(t *testing.T, b backend) {
		set := unique("set")
		first, leave := startMember(t, b, set)
		second, _ := startMember(t, b, set)
		awaitOwners(t, 2, first, second)
		testutil.Must(t, leave())
		awaitOwners(t, 1, second)
	})
}

// startMember starts a replica whose shards answer with its address.
func startMember(t *testing.T, b backend, set string) (address string, leave func() error) {
	server := httptest.NewUnstartedServer(nil)
	t.Cleanup(server.Close)
	address = server.Listener.Addr().String()
	load := func(context.Context, int, *ownership.Tenure) (string, error) { return address, nil }
	config := shard.Config{Name: set, Size: 4, Address: address}
	member, err := shard.JoinStateful(patient(t), b.shards(t), config, shard.Lifecycle[string]{Load: load})
	testutil.Must(t, err)
	closeAtEnd(t, member)

	routing := shardhttp.Config{Key: func(r *http.Request) string { return r.URL.Path }}
	server.Config.Handler, err = shardhttp.NewHandler(member, routing, func(w http.ResponseWriter, _ *http.Request, owner string) error {
		_, err := io.WriteString(w, owner)
		return err
	})
	testutil.Must(t, err)
	server.Start()
	return address, func() error {
		defer server.Close()
		return member.Close(patient(t))
	}
}

// awaitOwners waits until the replicas agree on the owner of each key, and the keys have this many owners.
func awaitOwners(t *testing.T, want int, replicas ...string) {
	t.Helper()
	testutil.Await(t, patience, func() error {
		owners := map[string]bool{}
		for _, key := range numbers(1, 20) {
			answers := map[string]bool{}
			for _, replica := range replicas {
				owner, err := get("http://" + replica + "/" + key)
				if err != nil {
					return err
				}
				answers[owner] = true
				owners[owner] = true
			}
			if len(answers) != 1 {
				return fmt.Errorf("key %s has the owners %v", key, answers)
			}
		}
		if len(owners) != want {
			return fmt.Errorf("the owners are %v, want %d", owners, want)
		}
		return nil
	})
}

func get(url string) (body string, _ error) {
	response, err := http.Get(url)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s: %s: %s", url, response.Status, text)
	}
	return string(text), err
}
