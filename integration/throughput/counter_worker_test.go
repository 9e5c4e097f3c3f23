//go:build linux

package throughput_test

import (
	"bufio"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"runtime/pprof"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

const counterVariable = "TENURE_TEST_COUNTER"

// counterSpec describes a process that counts records by key, as testdata/Count.java does.
type counterSpec struct {
	Broker, Group, In, Out string
	Folder                 string   // It survives a restart.
	Profile                string   // The file for a CPU profile up to the first report, or empty.
	Copies                 bool     // The Worker has no state, and only copies the records.
	Job                    timerJob // If set, it replaces the count.
}

// changelog has the name that Kafka Streams chooses.
func (s counterSpec) changelog() string { return s.Group + "-counts-changelog" }

// counterReport answers each line of the process's input, once all partitions are restored.
type counterReport struct {
	Keys      int           // As restored.
	Accounted int64         // As restored.
	Restore   time.Duration // From the start of the first read to the end of the last.
	Heap      int64         // The whole process's, after a collection.
}

// runCounter runs until the process is killed.
func runCounter(text string) error {
	var s counterSpec
	if err := json.Unmarshal([]byte(text), &s); err != nil {
		return err
	}
	if s.Profile != "" {
		file, err := os.Create(s.Profile)
		if err != nil {
			return err
		}
		if err := pprof.StartCPUProfile(file); err != nil {
			return err
		}
	}
	restores := &restoreMeter{restored: map[string]bool{}, total: make(chan counterReport, 1)}
	warnings := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	cfg := kafka.WorkerConfig{Config: s.config(), StateTopic: s.changelog(), Handle: s.count}
	if s.Copies {
		cfg = kafka.WorkerConfig{Config: s.config(), Handle: s.copy}
	}
	if s.Job != "" {
		s.useTimers(&cfg)
	}
	cfg.Hooks = ownership.Hooks{restores, ownership.NewLogHook(warnings)}
	if _, err := kafka.NewWorker(context.Background(), cfg, kgo.SeedBrokers(s.Broker)); err != nil {
		return err
	}
	report := <-restores.total
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		pprof.StopCPUProfile()
		report.Heap = testutil.LiveHeap()
		child.NewTeller().Say(report)
	}
	return errors.New("the benchmark has ended")
}

func (s counterSpec) config() kafka.Config {
	return kafka.Config{Group: s.Group, Topics: []string{s.In}, Owner: "counter", AllowSingleReplica: true, SessionFile: filepath.Join(s.Folder, "session")}
}

func (s counterSpec) count(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
	state := kafka.StateOf(ctx)
	var n uint64
	if old := state.Get(r.Key); old != nil {
		n = binary.BigEndian.Uint64(old)
	}
	value := binary.BigEndian.AppendUint64(nil, n+1)
	state.Put(r.Key, value)
	return []*kgo.Record{{Topic: s.Out, Key: r.Key, Value: value}}, nil
}

func (s counterSpec) copy(_ context.Context, r *kgo.Record) ([]*kgo.Record, error) {
	return []*kgo.Record{{Topic: s.Out, Key: r.Key, Value: r.Value}}, nil
}

// restoreMeter adds up the first restore of each partition.
type restoreMeter struct {
	total chan counterReport

	mu       sync.Mutex
	began    time.Time
	restored map[string]bool
	sum      counterReport
}

func (m *restoreMeter) OnRestore(e ownership.RestoreEvent) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.began.IsZero() {
		m.began = time.Now()
	}
	if !e.Done || m.restored[e.Resource] {
		return
	}
	m.restored[e.Resource] = true
	m.sum.Keys += e.Keys
	m.sum.Accounted += e.Bytes
	m.sum.Restore = time.Since(m.began)
	if len(m.restored) == countPartitions {
		m.total <- m.sum
	}
}
