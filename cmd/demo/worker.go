package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/drivers/cqldriver"
	"github.com/tenure-go/tenure/internal/sharding/quarantine"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/sink"
)

// workerFlag makes this program a worker. It is not for users.
const workerFlag = "--worker"

// beChild does not return in a process that was started as a worker.
func beChild() {
	if len(os.Args) == 3 && os.Args[1] == workerFlag {
		os.Exit(childMain(os.Args[2], work, os.Stdin, os.Stdout, os.Stderr))
	}
}

// exitOrphan is the status of a child whose parent is gone. Nobody reads it.
const exitOrphan = 4

// job is what a child does until ctx ends. send is safe for concurrent use.
type job func(ctx context.Context, cfg childConfig, send func(event)) error

// childMain is a worker in a process of its own. Its parent is at the other end
// of stdin and stdout.
func childMain(name string, work job, stdin io.Reader, stdout, stderr io.Writer) int {
	in := bufio.NewReader(stdin)
	cfg, err := readConfig(in)
	if err != nil {
		fmt.Fprintf(stderr, "%s is internal to the demo: worker %s got no configuration: %v\n", workerFlag, name, err)
		return exitUsage
	}
	// The library holds work back after repeated crashes of one build, for up to minutes. The demo's kills are no crashes of
	// the program, so each of its workers counts as a build of its own.
	quarantine.Build = func() string { return name }
	// An orphan ends at once: without a parent there is nothing in good order to do. And
	// where nobody reads stdout, SIGPIPE ends this process.
	if attend(context.Background(), cfg, work, in, stdout, func() { os.Exit(exitOrphan) }) != nil {
		return exitBroken
	}
	return exitOK
}

func readConfig(in *bufio.Reader) (cfg childConfig, err error) {
	first, err := in.ReadBytes('\n')
	if err == nil {
		err = json.Unmarshal(first, &cfg)
	}
	return cfg, err
}

// attend works until ctx ends or the parent says so, and tells it what happens. It calls
// orphaned when the parent is gone.
func attend(ctx context.Context, cfg childConfig, work job, in *bufio.Reader, stdout io.Writer, orphaned func()) error {
	var mu sync.Mutex
	out := json.NewEncoder(stdout)
	send := func(e event) {
		mu.Lock()
		defer mu.Unlock()
		_ = out.Encode(e) // who does not read is gone
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		for {
			said, err := in.ReadString('\n')
			if err != nil {
				orphaned()
				return
			}
			if strings.TrimSpace(said) == quit {
				cancel()
			}
		}
	}()
	err := work(ctx, cfg, send)
	if ctx.Err() != nil && errors.Is(err, context.Canceled) {
		return nil // It was told to quit during its start.
	}
	if err != nil {
		send(event{What: evFailed, Error: err.Error()})
	}
	return err
}

// worker credits the payments of the partitions that it owns.
type worker struct {
	childConfig
	db      *gocql.Session
	send    func(event)
	answers *answers

	mu      sync.Mutex
	tenures map[int32]*ownership.Tenure
}

// reportEvery is how often a worker says until when its tenures are good.
const reportEvery = 200 * time.Millisecond

func work(ctx context.Context, cfg childConfig, send func(event)) error {
	w := &worker{childConfig: cfg, send: send, tenures: map[int32]*ownership.Tenure{}}
	through := &relayDialer{cfg.Relay, cfg.Secret}
	w.answers = &answers{dialer: through, send: send, writes: map[string]event{}}
	var err error
	if w.db, err = cfg.connect(ctx, w.answers); err != nil {
		return err
	}
	defer cqldriver.Close(context.WithoutCancel(ctx), w.db)
	var reports sync.WaitGroup
	defer reports.Wait()
	reporting, stop := context.WithCancel(ctx)
	defer stop()
	reports.Go(func() { w.report(reporting) })
	group := cfg.group()
	group.Owner, group.Hooks = cfg.Name, ownership.Hooks{w}
	if cfg.Unfenced {
		return w.unfenced(ctx, group, cfg.brokers(through))
	}
	return sink.RunStateful(ctx, sink.Config{
		Kafka:   group,
		Client:  cfg.brokers(through),
		Session: w.db,
		Table:   cassandra.FenceConfig{Keyspace: cfg.Keyspace, Table: cfg.table(), Hooks: ownership.Hooks{}},
	}, w.load)
}

// load reads the balances of a partition that was just taken over, and returns what
// credits a payment.
func (w *worker) load(ctx context.Context, s *sink.State) (sink.Apply, error) {
	balances, err := w.readBalances(func(cql string, args ...any) *gocql.Query { return s.Query(ctx, cql, args...) }, s.Key[0])
	return func(r *kgo.Record) ([]cassandra.Statement, error) {
		p, err := paymentOf(r)
		if err != nil {
			return nil, err
		}
		w.answers.expect(p, r.Partition, s.Tenure.Token())
		var all []cassandra.Statement
		for _, s := range w.credit(r.Partition, balances, p) {
			all = append(all, cassandra.CQL(s.text, s.args...))
		}
		return all, nil
	}, err
}

// partitionOf returns the number of the partition that a tenure is of.
func partitionOf(resource string) int32 {
	n, _ := strconv.ParseInt(resource[strings.LastIndex(resource, "/")+1:], 10, 32) // the library has made it
	return int32(n)
}

// OnSession implements [ownership.HookSession].
func (w *worker) OnSession(e ownership.SessionEvent) {
	if e.Open {
		w.send(event{What: evReady})
	}
}

// OnTransition implements [ownership.HookTransition].
func (w *worker) OnTransition(t ownership.Transition) {
	p := partitionOf(t.Tenure.Resource())
	w.mu.Lock()
	if !t.To.Terminal() {
		w.tenures[p] = t.Tenure
	} else if w.tenures[p] == t.Tenure {
		delete(w.tenures, p)
	}
	w.mu.Unlock()
	w.tell(t.Tenure, t.To)
}

// OnTrouble implements [ownership.HookTrouble].
func (w *worker) OnTrouble(e ownership.TroubleEvent) {
	switch e.Kind {
	case ownership.TroubleConfig: // A warning, such as that about a single replica, explains no failure.
	case ownership.TroubleCrash, ownership.TroubleQuarantine:
		w.send(event{What: evWaits, Error: e.Err.Error()})
	default:
		w.send(event{What: evTrouble, Error: e.Err.Error()})
	}
}

func (w *worker) tell(t *ownership.Tenure, s ownership.State) {
	w.send(event{What: evTenure, Partition: partitionOf(t.Resource()), Token: t.Token(), State: s.String(), Deadline: t.Deadline().UnixMilli()})
}

// report tells that the worker runs, and of every tenure that is not over, until ctx ends.
func (w *worker) report(ctx context.Context) {
	tick := time.NewTicker(reportEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		w.mu.Lock()
		all := slices.Collect(maps.Values(w.tenures))
		w.mu.Unlock()
		w.send(event{What: evHere})
		for _, t := range all { // without the lock: a look at the clock can call OnTransition
			w.tell(t, t.State())
		}
	}
}
