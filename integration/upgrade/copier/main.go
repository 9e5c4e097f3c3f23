// Command copier runs a transactional Worker from the topic GROUP-in to GROUP-out until SIGTERM. The upgrade test also
// builds it against each released library.
//
//	copier GROUP TTL PROXIES
//
// PROXIES is a JSON object with the proxy of each broker. An output's value is the partition and offset of its input, the
// id of its write and the process id. The program prints "held" and "committed" with a partition, and "accepted" or "refused" with
// the id of a write. Each line ends with the time.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"os/signal"
	"path"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/upgrade/setting"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1]); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, group string) error {
	ttl, err := time.ParseDuration(os.Args[2])
	if err != nil {
		return err
	}
	var proxies map[string]string
	if err := json.Unmarshal([]byte(os.Args[3]), &proxies); err != nil {
		return err
	}
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		return (&net.Dialer{Timeout: 2 * time.Second}).DialContext(ctx, network, proxies[address])
	}
	cfg := kafka.WorkerConfig{
		Config: kafka.Config{
			Group: group, Topics: []string{group + "-in"}, Owner: fmt.Sprint("copier-", os.Getpid()), Timing: ownership.Timing{TTL: ttl},
			AllowSingleReplica: true, AllowShortSession: true, Hooks: ownership.Hooks{heldHook{}, ownership.NewLogHook(nil)},
		},
		// With this timeout, a test fails if it takes the brokers to end an abandoned transaction.
		Transactions: &kafka.FenceConfig{TransactionTimeout: 10 * time.Minute},
		Work:         func(ctx context.Context, p *kafka.Partition) error { return work(ctx, p, group+"-out") },
	}
	setting.SessionFile(&cfg.Config)
	w, err := kafka.NewWorker(ctx, cfg, kgo.SeedBrokers(slices.Collect(maps.Keys(proxies))...), kgo.Dialer(dial))
	if err != nil {
		return err
	}
	<-ctx.Done()
	return w.Close(context.WithoutCancel(ctx))
}

func work(ctx context.Context, p *kafka.Partition, topic string) error {
	for {
		batch, err := p.Next(ctx)
		if err != nil {
			return err
		}
		id := rand.Int64()
		var out []*kgo.Record
		for _, r := range batch {
			value := fmt.Appendln(nil, r.Partition, r.Offset, id, os.Getpid())
			out = append(out, &kgo.Record{Topic: topic, Key: fmt.Append(nil, r.Partition), Value: value})
		}
		verdict, err := p.CommitWith(ctx, batch[len(batch)-1], out...)
		if verdict == fence.Unknown {
			verdict, err = p.Writer().Settle(context.WithoutCancel(ctx), err)
		}
		switch verdict {
		case fence.Accepted:
			report("accepted", id)
			report("committed", int64(p.ID()))
		case fence.NotApplied, fence.Stale:
			report("refused", id)
		}
		if err != nil {
			return err
		}
	}
}

type heldHook struct{}

func (heldHook) OnTransition(tr ownership.Transition) {
	if tr.To == ownership.Held {
		partition, _ := strconv.ParseInt(path.Base(tr.Tenure.Resource()), 10, 32)
		report("held", partition)
	}
}

func report(event string, number int64) { fmt.Println(event, number, time.Now().UnixNano()) }
