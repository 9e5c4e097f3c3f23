//go:build linux

package cli

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
)

// fleet runs the replicas of one service, and records what they tell.
type fleet struct {
	service
	t        testing.TB
	f        *fixture
	name     string
	folder   string // of the session files; empty for none
	ttl      time.Duration
	replicas map[string]*child.Process
	stop     func()

	mu     sync.Mutex
	events []replicaEvent
}

func newFleet(t testing.TB, f *fixture, s service, ttl time.Duration) *fleet {
	l := &fleet{service: s, t: t, f: f, name: "fleet-" + rand.Text()[:8], replicas: map[string]*child.Process{}, stop: func() {}}
	l.folder = t.TempDir()
	l.ttl = ttl
	if s.Work == "worker" || s.Work == "sink" {
		l.feed()
	}
	return l
}

// feed creates the topics, and writes to every partition five times a second. The value changes once a second.
func (l *fleet) feed() {
	created, err := l.f.admin.CreateTopics(l.t.Context(), divided, -1, nil, l.name)
	testutil.Must(l.t, cmp.Or(err, created.Error()))
	l.f.createTopics(l.t, l.name+"-output")
	cfg := kafka.Config{Group: l.name, AllowSingleReplica: true}
	testutil.Must(l.t, kafka.CreateClaimsTopic(l.t.Context(), cfg, l.f.opts...))
	producer, err := kgo.NewClient(append(slices.Clone(l.f.opts), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	testutil.Must(l.t, err)
	ctx, cancel := context.WithCancel(l.t.Context())
	var feeding sync.WaitGroup
	feeding.Go(func() {
		for retry.Sleep(ctx, 200*time.Millisecond) == nil {
			for partition := range int32(divided) {
				producer.Produce(ctx, &kgo.Record{Topic: l.name, Partition: partition, Value: fmt.Append(nil, time.Now().Unix())}, nil)
			}
		}
	})
	l.stop = sync.OnceFunc(func() {
		cancel()
		feeding.Wait()
		producer.Close()
	})
	l.t.Cleanup(l.stop)
}

func (l *fleet) fileOf(owner string) string {
	if l.folder == "" {
		return ""
	}
	return filepath.Join(l.folder, owner)
}

// start starts or restarts replicas.
func (l *fleet) start(owners ...string) {
	for _, owner := range owners {
		l.startWith(owner, l.fileOf(owner))
	}
}

func (l *fleet) startWith(owner, file string) {
	spec := replicaSpec{service: l.service, Nodes: l.f.hosts["cassandra"], Brokers: l.f.hosts["kafka"], Keyspace: l.f.name, Name: l.name, Owner: owner, File: file, TTL: l.ttl}
	l.replicas[owner] = child.Start(l.t, owner, replicaVariable, spec, func(line []byte) {
		var e replicaEvent
		if err := json.Unmarshal(line, &e); err != nil {
			l.t.Error(err)
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		l.events = append(l.events, e)
	})
}

// endSession starts the command on a replica's file.
func (l *fleet) endSession(owner string, flags ...string) *process {
	return l.f.commands[l.Backend].with("end-session", l.fileOf(owner)).start(l.t, flags...)
}

func (l *fleet) matching(keep func(replicaEvent) bool) []replicaEvent {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(l.events), func(e replicaEvent) bool { return !keep(e) })
}

func (l *fleet) warnings(owner, text string) []replicaEvent {
	return l.matching(func(e replicaEvent) bool {
		return e.Owner == owner && e.Warning != "" && strings.Contains(e.Warning, text)
	})
}

func (l *fleet) awaitWarning(owner, text string) {
	l.t.Helper()
	testutil.Until(l.t, patience, owner+" reports "+text, func() bool { return len(l.warnings(owner, text)) > 0 })
}

// awaitStarted returns how long after a time the replica's constructor returned.
func (l *fleet) awaitStarted(since time.Time, owner string) (took time.Duration) {
	l.t.Helper()
	testutil.Await(l.t, patience, func() error {
		started := l.matching(func(e replicaEvent) bool { return e.Owner == owner && e.Resource+e.Warning == "" && e.At.After(since) })
		if len(started) == 0 {
			return fmt.Errorf("%v: %s has not started: %v", l.service, owner, l.warnings(owner, ""))
		}
		took = started[0].At.Sub(since)
		return nil
	})
	return took
}

// work returns the reports of work since a time.
func (l *fleet) work(since time.Time) []replicaEvent {
	return l.matching(func(e replicaEvent) bool { return e.Resource != "" && e.At.After(since) })
}

// latest returns the last report about each resource.
func (l *fleet) latest() map[string]replicaEvent {
	latest := map[string]replicaEvent{}
	for _, e := range l.work(time.Time{}) {
		if e.At.After(latest[e.Resource].At) {
			latest[e.Resource] = e
		}
	}
	return latest
}

// awaitSettled waits until the work is spread evenly and every other replica waits for it. It returns a replica that works.
func (l *fleet) awaitSettled() (worker string) {
	l.t.Helper()
	for owner := range l.replicas {
		l.awaitStarted(time.Time{}, owner)
	}
	testutil.Await(l.t, patience, func() error {
		counts := map[string]int{}
		total := 0
		for _, e := range l.latest() {
			worker = e.Owner
			counts[e.Owner]++
			total++
		}
		if total != l.resources() || total > 1 && (len(counts) != len(l.replicas) || counts[worker]*len(counts) != total) {
			return fmt.Errorf("%v: the replicas own %v; warnings: %v", l.service, counts, l.matching(func(e replicaEvent) bool { return e.Warning != "" }))
		}
		return nil
	})
	time.Sleep(1500 * time.Millisecond) // A waiter then treats the hold as a long one, and a job's replicas have joined its queue.
	return worker
}

// crash is a killed replica.
type crash struct {
	owner string
	at    time.Time
	owned map[string]replicaEvent
}

func (l *fleet) kill(owner string) crash {
	c := crash{owner: owner, at: time.Now(), owned: map[string]replicaEvent{}}
	l.replicas[owner].Kill()
	for resource, e := range l.latest() {
		if e.Owner == owner {
			c.owned[resource] = e
		}
	}
	if len(c.owned) == 0 {
		l.t.Errorf("%v: the killed replica owned nothing", l.service)
	}
	return c
}

// awaitTakeover returns the time from the kill until all of the replica's work runs again.
func (l *fleet) awaitTakeover(c crash) (took time.Duration) {
	l.t.Helper()
	testutil.Await(l.t, patience, func() error {
		for resource, last := range c.owned {
			work := l.work(last.At)
			i := slices.IndexFunc(work, func(e replicaEvent) bool { return e.Resource == resource })
			if i < 0 {
				return fmt.Errorf("%v: nobody has taken %s over", l.service, resource)
			}
			if next := work[i]; next.At.Before(c.at) || last.Token != 0 && next.Token <= last.Token {
				l.t.Errorf("%v: %+v follows %+v, which was killed at %v", l.service, next, last, c.at)
			}
			took = max(took, work[i].At.Sub(c.at))
		}
		return nil
	})
	return took
}
