//go:build linux

package sink_test

import (
	"bufio"
	"context"
	"encoding/json"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// The demo on real servers. It freezes a worker in the middle of a write, and looks at every
// payment itself. When the late write was refused the test asks for the end, as the button of
// the page does.
func TestDemo(t *testing.T) {
	cluster.FullOnly(t)
	kafka, cassandra := cluster.Kafka{BrokerSession: 3 * time.Second}.ForTest(t), cluster.Cassandra{}.ForTest(t) // those of the other tests
	path := child.WorkTree.Build(t, "integration", "github.com/tenure-go/tenure/cmd/demo")
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	demo := exec.CommandContext(ctx, path, "--json", "--keyspace", cluster.RunName("demo"),
		"--kafka", strings.Join(kafka.Addresses(), ","), "--cassandra", strings.Join(cassandra.Addresses(), ","))
	for name, c := range map[string]*cluster.Cluster{"KAFKA": kafka, "CASSANDRA": cassandra} {
		if user, password := c.Credentials(); user != "" {
			demo.Env = append(demo.Environ(), name+"_USER="+user, name+"_PASSWORD="+password)
		}
	}
	demo.Stderr = os.Stderr
	stdout, err := demo.StdoutPipe()
	testutil.Must(t, err)
	testutil.Must(t, demo.Start())
	var said strings.Builder
	var page, last string
	asked := false
	for lines := bufio.NewScanner(stdout); lines.Scan(); {
		last = lines.Text()
		said.WriteString(last + "\n")
		var l struct{ Kind, Page string }
		testutil.Must(t, json.Unmarshal(lines.Bytes(), &l))
		if l.Page != "" {
			page = l.Page
		}
		if l.Kind == "refused" && !asked {
			asked = true
			address, key, _ := strings.Cut(page, "#")
			r, err := http.NewRequestWithContext(ctx, "POST", address+"do", strings.NewReader(`{"round":1,"do":"audit"}`))
			testutil.Must(t, err)
			r.Header.Set("Demo-Key", key)
			resp, err := http.DefaultClient.Do(r)
			testutil.Must(t, err)
			resp.Body.Close()
		}
	}
	if err := demo.Wait(); err != nil {
		t.Errorf("%v\n%s", err, &said)
	}
	if !asked {
		t.Errorf("no late write was refused\n%s", &said)
	}
	testutil.Figure(t, "%s", last)
}
