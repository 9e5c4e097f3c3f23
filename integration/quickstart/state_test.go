package quickstart

import (
	"context"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// stateGuide returns the Worker guide's program with the changes that the state guide asks for, and the function for the join.
func stateGuide(t *testing.T) string {
	blocks := func(guide string) [][]string {
		page, err := os.ReadFile("../../docs/guides/" + guide)
		testutil.Must(t, err)
		return regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(string(page), -1)
	}
	start, _, _ := strings.Cut(blocks("worker.md")[0][1], "func settings(")
	state := blocks("state.md")
	return strings.Replace(start, "import (", `import ("encoding/json"`, 1) + state[0][1] + state[1][1]
}

func TestStateGuideCompiles(t *testing.T) {
	buildProgram(t, stateGuide(t))
}

func TestStateGuide(t *testing.T) {
	t.Parallel()
	broker := cluster.Kafka{Brokers: 1}.ForTest(t)
	skipOnExistingServers(t, broker)
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addresses()...), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.UnknownTopicRetries(-1))
	testutil.Must(t, err)
	defer client.Close()
	created, err := kadm.NewClient(client).CreateTopics(t.Context(), 3, 1, nil, "transfers", "limits", "balances", "transfers-dead")
	testutil.Must(t, err)
	testutil.Must(t, created.Error())
	client.AddConsumeTopics("balances")
	send := func(topic string, amounts ...string) {
		for _, amount := range amounts {
			testutil.Must(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Key: []byte("alice"), Value: []byte(amount)}).FirstErr())
		}
	}
	run := func(program string, want ...string) {
		service := startReplica(t, buildProgram(t, strings.Replace(program, "127.0.0.1:9092", broker.Addresses()[0], 1)))
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
		defer cancel()
		var got []string
		for len(got) < len(want) && ctx.Err() == nil {
			client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
		}
		if !slices.Equal(got, want) || !strings.Contains(service.log.String(), "state restored") {
			t.Fatalf("the output is %v, want %v and a logged restore", got, want)
		}
		service.terminate(t)
	}

	program := stateGuide(t)
	send("transfers", "50", "-20", "ten", "-100")
	run(program, "50", "30", "declined")
	send("limits", "100")
	send("transfers", "-100")
	run(strings.Replace(program, "serve(ctx, settings())", "serve(ctx, withLimits(settings()))", 1), "-70")
}
