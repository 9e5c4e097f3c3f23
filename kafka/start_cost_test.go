package kafka

import (
	"context"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/testing/slowlink"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
)

// oneBroker is a world with one broker, and one record in the topic work.
func oneBroker(t *testing.T) *world {
	w := &world{World: &kafkatest.World{T: t}, cfg: Config{Group: "g", Topics: []string{"work"}, Owner: "o", AllowSingleReplica: true}}
	w.Dial = w.Net.DialContext
	var err error
	w.Cluster, err = kfake.NewCluster(kfake.NumBrokers(1), kfake.Ports(9001), kfake.ListenFn(w.Net.Listen), kfake.SeedTopics(1, "work", "out"))
	testutil.Must(t, err)
	t.Cleanup(w.Cluster.Close)
	testutil.Must(t, CreateClaimsTopic(w.Ctx(), w.cfg, w.Opts(w.Dial)...))
	cl, err := kgo.NewClient(w.Opts(w.Dial)...)
	testutil.Must(t, err)
	defer cl.Close()
	testutil.Must(t, cl.ProduceSync(w.Ctx(), &kgo.Record{Topic: "work"}).FirstErr())
	return w
}

// firstCommitOfWorker returns when a new Worker has committed one output.
func firstCommitOfWorker(w *world, opts []kgo.Opt) {
	committed := make(chan error, 1)
	work := func(ctx context.Context, p *Partition) error {
		batch, err := p.Next(ctx)
		if err == nil {
			_, err = p.CommitWith(ctx, batch[0], &kgo.Record{Topic: "out"})
		}
		committed <- err
		<-ctx.Done()
		return nil
	}
	worker, err := NewWorker(w.Ctx(), WorkerConfig{Config: w.cfg, Transactions: &FenceConfig{}, Work: work}, opts...)
	testutil.Must(w.T, err)
	w.T.Cleanup(func() { testutil.Must(w.T, worker.Close(context.Background())) })
	testutil.Must(w.T, <-committed)
}

// firstCommitOfSession does the same with plain franz-go.
func firstCommitOfSession(w *world, opts []kgo.Opt) {
	s, err := kgo.NewGroupTransactSession(append(opts, kgo.ConsumerGroup("plain"), kgo.ConsumeTopics("work"), kgo.TransactionalID("plain"))...)
	testutil.Must(w.T, err)
	w.T.Cleanup(s.Close)
	testutil.Must(w.T, s.PollFetches(w.Ctx()).Err())
	testutil.Must(w.T, s.Begin())
	testutil.Must(w.T, s.ProduceSync(w.Ctx(), &kgo.Record{Topic: "out"}).FirstErr())
	_, err = s.End(w.Ctx(), kgo.TryCommit)
	testutil.Must(w.T, err)
}

func TestStartNeedsFewConnectionsAndRoundTrips(t *testing.T) {
	const roundTrip = 30 * time.Millisecond
	measure := func(firstCommit func(*world, []kgo.Opt)) (connections, roundTrips int) {
		synctest.Test(t, func(t *testing.T) {
			w := oneBroker(t)
			link := slowlink.New(t, slowlink.Config{RoundTrip: roundTrip})
			began := time.Now()
			firstCommit(w, []kgo.Opt{kgo.SeedBrokers(w.Cluster.ListenAddrs()...), kgo.Dialer(link.Dialer(w.Dial))})
			roundTrips = int(time.Since(began) / roundTrip)
			time.Sleep(15 * time.Second) // A connection that is only postponed counts too.
			connections = link.Connections()
		})
		return connections, roundTrips
	}
	plainConnections, plainRoundTrips := measure(firstCommitOfSession)
	connections, roundTrips := measure(firstCommitOfWorker)
	t.Logf("%d connections and %d round trips; franz-go needs %d and %d", connections, roundTrips, plainConnections, plainRoundTrips)
	if connections > 16 || roundTrips > 2*plainRoundTrips {
		t.Error("want at most 16 connections, and twice the round trips of franz-go")
	}
}

func TestStartSkipsDeadSeeds(t *testing.T) {
	for range 5 { // kgo begins with a random seed.
		synctest.Test(t, func(t *testing.T) {
			w := oneBroker(t)
			dial := func(ctx context.Context, network, address string) (net.Conn, error) {
				switch host, _, _ := strings.Cut(address, ":"); host {
				case "refusing":
					return nil, refusedDial()
				case "closing":
					return closedAtOnce()
				case "silent":
					_ = retry.Sleep(ctx, 2*time.Second)
					return nil, &net.OpError{Op: "dial", Err: context.DeadlineExceeded}
				}
				return w.Dial(ctx, network, address)
			}
			firstCommitOfWorker(w, append(w.Opts(dial), kgo.SeedBrokers("refusing", "closing", "silent", w.Cluster.ListenAddrs()[0])))
		})
	}
}
