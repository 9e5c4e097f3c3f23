package cluster

import (
	"context"
	"errors"
	"os"
	"slices"
	"testing"

	moby "github.com/moby/moby/client"
	"github.com/testcontainers/testcontainers-go"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// What a killed run leaves in Docker, frozen or not, is removed by the next one, and what a living one has is not.
func TestContainersOfACrashAreRemoved(t *testing.T) {
	if order, err := ways(); err != nil || os.Getenv(serversVariable) == "" || !slices.Contains(order, byDocker) {
		t.Skip("not applicable: looks at containers; set " + serversVariable + "=" + byDocker)
	}
	start := func() *containers {
		m, err := newContainers(t.Context(), "apache/kafka:4.4.0", 1, kafkaPort, t.Logf)
		if errors.Is(err, ErrNoServer) && !underCI() {
			t.Skip(err)
		}
		testutil.Must(t, err)
		_, err = m.create(t.Context(), func(int) testcontainers.ContainerRequest {
			return testcontainers.ContainerRequest{Entrypoint: []string{"sleep", "1000"}}
		})
		testutil.Must(t, errors.Join(err, m.all[0].start()))
		return m
	}
	killed := start()
	testutil.Must(t, killed.all[0].freeze())
	alive := start()
	testutil.Must(t, killed.lock.Close()) // as the kernel does for a killed process

	next := start()
	for _, m := range []*containers{killed, alive, next} {
		list, err := m.engine.ContainerList(t.Context(), moby.ContainerListOptions{All: true, Filters: make(moby.Filters).Add("label", folderLabel+"="+m.folder)})
		testutil.Must(t, errors.Join(err, m.engine.Close()))
		want := 1
		if m == killed {
			want = 0
		}
		if len(list.Items) != want {
			t.Errorf("%d containers of %s, want %d", len(list.Items), m.folder, want)
		}
	}
	keep.drop(killed.folder)
	testutil.Must(t, alive.release())
	testutil.Must(t, next.release())
	if _, err := next.engine.NetworkInspect(context.Background(), next.bridge, moby.NetworkInspectOptions{}); err == nil {
		t.Error("the network of a closed cluster is still there")
	}
	next.engine.Close()
}
