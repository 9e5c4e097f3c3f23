//go:build linux

package safety_test

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/shard"
)

const (
	workerVariable = "TENURE_TEST_SAFETY_WORKER"
	shards         = 3
	ttl            = 8 * time.Second
)

type workerSpec struct {
	ID             int
	Set            string
	Nodes, Brokers []string // with Brokers, Kafka assigns the shards
	Registers      []string // the nodes that have the registers, unless those are Nodes
	Idle           uint
	SessionFile    string
}

func (s workerSpec) owner() string { return fmt.Sprint("worker-", s.ID) }

func (s workerSpec) cassandraConfig() cassandra.Config {
	return cassandra.Config{Keyspace: keyspace, Owner: s.owner(), Timing: ownership.Timing{TTL: ttl}, SessionFile: s.SessionFile}
}

// connect reaches Cassandra through a new proxy.
func (s workerSpec) connect(ctx context.Context) (*gocql.Session, *faultproxy.Network, error) {
	proxy, err := faultproxy.New(faultproxy.NewCQL(), s.Nodes...)
	if err != nil {
		return nil, nil, err
	}
	config := gocql.NewCluster(s.Nodes...)
	config.Dialer = proxy
	config.NumConns = 1
	config.ReconnectInterval = time.Second
	config.Logger = log.New(io.Discard, "", 0)
	db, err := cassandra.Connect(ctx, config, s.cassandraConfig())
	return db, proxy, err
}

// The lines of a worker's input.
const (
	loseResponses = "lose responses"
	takeLongTurn  = "take a long turn"
)

// report is a line of a worker's output.
type report struct {
	Operation    operation
	LostResponse bool
	Turn         *turn
}

// worker is a member of a shard set that ignores cancellation. It uses a shard's registers until a write is refused as
// stale, so every change of owner races with the previous owner's writes.
type worker struct {
	workerSpec
	store   store
	parent  *child.Teller
	tenures sync.Map
}

// lostResponses is how many responses a worker loses each time it is told to.
const lostResponses = 4

// runWorker runs until its input ends.
func runWorker(spec string) {
	check := func(err error) {
		if err != nil {
			log.Fatal("worker: ", err)
		}
	}
	ctx, w := context.Background(), &worker{parent: child.NewTeller()}
	check(json.Unmarshal([]byte(spec), &w.workerSpec))
	cfg := w.cassandraConfig()
	db, nodes, err := w.connect(ctx)
	check(err)
	registers := db
	if w.Registers != nil {
		registers, _, err = workerSpec{Nodes: w.Registers}.connect(ctx)
		check(err)
	}
	w.store, err = newStore(ctx, registers, cfg)
	check(err)

	var backend shard.Backend
	backendProxy, renewal := nodes, faultproxy.Rule{Table: cqlname.SessionTable, Conditional: true}
	if w.Brokers == nil {
		backend, err = cassandra.Shards(ctx, db, cfg)
	} else {
		renewal = faultproxy.Rule{Ops: "OffsetCommit"}
		backendProxy, err = faultproxy.New(faultproxy.NewKafka(), w.Brokers...)
		check(err)
		backend, err = kafka.Shards(kafka.Config{Owner: cfg.Owner, Timing: cfg.Timing, SessionFile: cfg.SessionFile}, kgo.SeedBrokers(w.Brokers...), kgo.Dialer(backendProxy.DialContext))
	}
	check(err)

	lock, err := newLocker(ctx, w.workerSpec, w.parent)
	check(err)

	running, stop := context.WithCancel(ctx)
	var locking sync.WaitGroup
	defer locking.Wait()
	locking.Go(func() { check(lock.run(running)) })
	go func() {
		defer stop()
		for input := bufio.NewScanner(os.Stdin); input.Scan(); {
			if input.Text() == takeLongTurn {
				lock.linger.Store(true)
				continue
			}
			go w.loseResponse(lock.proxy, lock.write)
			go w.loseResponse(backendProxy, renewal)
			go w.loseResponse(nodes, faultproxy.Rule{Table: string(fenced), Conditional: true})
			go w.loseResponse(nodes, faultproxy.Rule{Table: cqlname.JournalTable, Conditional: true})
		}
	}()
	check(shard.Run(running, backend, shard.Config{Name: w.Set, Size: shards}, func(ctx context.Context, n int, t *ownership.Tenure) error {
		if _, restarted := w.tenures.LoadOrStore(t, true); !restarted {
			go w.useShard(n, t)
		}
		<-ctx.Done()
		return nil
	}))
}

// loseResponse drops responses until it has dropped one to a request that the server applied.
func (w *worker) loseResponse(proxy *faultproxy.Network, rule faultproxy.Rule) {
	rule.Reply = faultproxy.Drop
	for lost := false; !lost; {
		ctx, cancel := context.WithTimeout(context.Background(), ttl)
		fault := proxy.Add(rule)
		if firing, err := fault.Next(ctx); err == nil {
			seen, _ := firing.Wait(ctx)
			lost = seen.Response != nil && seen.Response.Applied && !seen.Delivered
		}
		fault.Remove()
		cancel()
		// The client repeats a request until it gets a response, and the server refuses the repetition of a write that it has applied.
		rule.Nth = 2
	}
	w.parent.Say(report{LostResponse: true})
}

func (w *worker) useShard(n int, t *ownership.Tenure) {
	op := operation{Worker: w.ID, Shard: n, Token: t.Token(), Granted: now()}
	go w.useRegister(t, op, journaled, nil)
	// Nothing refuses the control's writes, so it stops when the fence has refused this tenure.
	var refused atomic.Bool
	go w.useRegister(t, op, unfenced, &refused)
	w.useRegister(t, op, fenced, nil)
	refused.Store(true)
}

// useRegister takes a register over, and then alternates reads and writes until one is stale or follows stop.
func (w *worker) useRegister(t *ownership.Tenure, op operation, m method, stop *atomic.Bool) {
	var r register
	for op.Method, op.Action = m, takeOver; ; {
		last := op.Action == write && stop != nil && stop.Load()
		start := time.Now()
		verdict, err := w.call(t, &r, op)
		switch {
		case verdict == fence.Stale || last:
			return
		case errors.Is(err, cassandra.ErrRival), op.Action == takeOver && err != nil:
			op.Action = takeOver
		case op.Action == read:
			op.Action = write
		default:
			op.Action = read
		}
		// The pause grows with the latency, so that a slow machine has CPU left to restart a server.
		time.Sleep(rand.N(1 + min(2*time.Second, 2*time.Duration(w.Idle)*time.Since(start))))
	}
}

// call executes and reports one operation.
func (w *worker) call(t *ownership.Tenure, r *register, op operation) (_ fence.Verdict, err error) {
	timeout := 10 * time.Second
	if op.Action == write {
		if op.Value = rand.Int64(); op.Value%2 == 0 {
			timeout = time.Second // too short to resolve a lost response, which leaves the outcome unknown
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	op.Call = now()
	w.parent.Say(report{Operation: op})
	switch op.Action {
	case write:
		op.Verdict, err = r.write(ctx, op.Value)
	case read:
		op.Value, err = r.read(ctx)
	case takeOver:
		if *r, err = w.store.takeOver(ctx, op.Method, t); errors.Is(err, fence.ErrStale) && !errors.Is(err, ownership.ErrUnknown) {
			op.Verdict = fence.Stale
		}
	}
	if op.Action != write && err == nil {
		op.Verdict = fence.Accepted
	}
	op.Return = now()
	op.Held = t.Ensure(0) == nil
	w.parent.Say(report{Operation: op})
	return op.Verdict, err
}
