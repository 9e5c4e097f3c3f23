//go:build linux

package safety_test

import (
	"context"
	"io"
	"log"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/adapter/sessionfile"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// withoutFile is the worker that has no session file.
const withoutFile = 0

// startSidecar gives a worker a session file, and ends the sessions in it whenever the file allows that.
func (f *fleet) startSidecar(i int) {
	path := filepath.Join(f.t.TempDir(), "session")
	f.files[i] = path
	end := f.sessionEnder(path)
	var running sync.WaitGroup
	f.t.Cleanup(running.Wait)
	running.Go(func() {
		var handled []sessionfile.Session
		for retry.Sleep(f.t.Context(), 50*time.Millisecond) == nil {
			exited, err := sessionfile.Read(path)
			if err != nil || len(exited) == 0 || slices.Equal(exited, handled) {
				continue
			}
			ended, err := end(f.t.Context())
			f.endedSessions.Add(int64(len(ended)))
			if err == nil { // A server fault can make it fail.
				handled = exited
			}
		}
	})
}

func (f *fleet) sessionEnder(path string) func(context.Context) ([]ownership.Member, error) {
	if brokers := f.spec.Brokers; brokers != nil {
		return func(ctx context.Context) ([]ownership.Member, error) {
			return kafka.EndSessions(ctx, kafka.Config{SessionFile: path}, kgo.SeedBrokers(brokers...))
		}
	}
	cfg := cassandra.Config{Keyspace: keyspace, SessionFile: path}
	config := gocql.NewCluster(f.spec.Nodes...)
	config.NumConns = 1
	config.ReconnectInterval = time.Second
	config.Logger = log.New(io.Discard, "", 0)
	db, err := cassandra.Connect(f.t.Context(), config, cfg)
	testutil.Must(f.t, err)
	f.t.Cleanup(db.Close)
	return func(ctx context.Context) ([]ownership.Member, error) { return cassandra.EndSessions(ctx, db, cfg) }
}
