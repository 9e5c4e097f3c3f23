package endpoint

import (
	"context"
	"testing"
	"time"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestTimeLimitDecidesHowLongAConnectionMayTake(t *testing.T) {
	for name, c := range map[string]struct {
		limit time.Duration
		fault cqlfake.Fault
	}{
		"a login of 3 s":         {15 * time.Second, cqlfake.Fault{Kind: cqlfake.KindStartup, Delay: 3 * time.Second, Times: -1}},
		"requests of 3 s":        {time.Minute, cqlfake.Fault{Kind: cqlfake.Everything, Delay: 3 * time.Second, Times: -1}},
		"a frozen contact point": {15 * time.Second, cqlfake.Fault{Kind: cqlfake.KindOptions, Answer: cqlfake.NoAnswer}},
	} {
		t.Run(name, func(t *testing.T) {
			testutil.Bubble(t, func(t *testing.T) {
				fake := cqlfake.Start(t, cqlfake.Options{Nodes: 3})
				fake.Inject(c.fault)
				e := Endpoint{Name: "cassandra", hosts: fake.Nodes()[0].Address() + "," + fake.Nodes()[1].Address()}
				e.options.Dial = fake.DialContext
				ctx, cancel := context.WithTimeout(t.Context(), c.limit)
				defer cancel()
				testutil.Must(t, e.Connect(ctx, func(ctx context.Context, c Connection) error {
					session, err := cassandra.Connect(ctx, c.CassandraCluster(ctx), cassandra.Config{Keyspace: "app"})
					if err == nil {
						t.Cleanup(session.Close)
					}
					return err
				}))
			})
		})
	}
}
