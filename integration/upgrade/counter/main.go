// Command counter runs a Worker from the topic GROUP-in to GROUP-out until SIGTERM. The upgrade test also builds it against the
// previous release.
//
//	counter GROUP BROKERS STATE_TOPIC
//
// An output's value is the partition and offset of its input, and the partition's count. The count is 0 if STATE_TOPIC is empty.
// The program prints "probe" with the status of its readiness handler, and "handled" with a count. Each line ends with the time.
package main

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/health"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1], os.Args[2], os.Args[3]); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, group, brokers, stateTopic string) error {
	ready := new(health.Readiness)
	cfg := kafka.WorkerConfig{
		Config: kafka.Config{
			Group: group, Topics: []string{group + "-in"}, Owner: fmt.Sprint("counter-", os.Getpid()),
			AllowSingleReplica: true, Hooks: ownership.Hooks{ready, ownership.NewLogHook(nil)},
		},
		StateTopic: stateTopic,
		Handle: func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
			count := 0
			if stateTopic != "" {
				count = increment(ctx)
			}
			report("handled", count)
			return []*kgo.Record{{Topic: group + "-out", Key: fmt.Append(nil, r.Partition), Value: fmt.Appendln(nil, r.Partition, r.Offset, count)}}, nil
		},
	}
	w, err := kafka.NewWorker(ctx, cfg, kgo.SeedBrokers(strings.Split(brokers, ",")...))
	if err != nil {
		return err
	}
	for tick := time.Tick(100 * time.Millisecond); ctx.Err() == nil; <-tick {
		response := httptest.NewRecorder()
		ready.ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/readyz", nil))
		report("probe", response.Code)
	}
	return w.Close(context.WithoutCancel(ctx))
}

func increment(ctx context.Context) int {
	key := []byte("count")
	count, _ := strconv.Atoi(string(kafka.StateOf(ctx).Get(key))) // A missing key counts as 0.
	count++
	kafka.StateOf(ctx).Put(key, fmt.Append(nil, count))
	return count
}

func report(event string, number int) { fmt.Println(event, number, time.Now().UnixNano()) }
