package cassandra

import (
	"context"
	"log"
	"maps"
	"sync"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/cassandra/internal/sysschema"
	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/internal/drivers/cqldriver"
	"github.com/tenure-go/tenure/ownership"
)

// A connection sends its requests in order, so on a full link a renewal would wait behind all the data that the application has
// queued. Open therefore makes two sessions. The data session is the application's, and also serves fences and journals. The lease
// session serves every lease store that is built on the data session, which finds it through its host policy.

// sessions are the two sessions of a Client. One that is not connected is nil.
type sessions struct {
	data, leases *gocql.Session
	verified     *admin // It has verified the schema on the lease session.
}

// connectAndCreate connects both sessions, creates the missing schema and verifies it. The caller closes s even after an error.
func (s *sessions) connectAndCreate(ctx context.Context, cluster gocql.ClusterConfig, cfg Config) error {
	if cqldriver.Detect().IsDefaultLogger(cluster.Logger) { // One limit must cover the lines of both sessions.
		cluster.Logger = cqlclient.LimitLog(log.Default())
	}
	warnings := &connectionWarnings{hooks: cfg.Hooks, unmatched: map[string]sessionWarning{}}
	connect := func(session **gocql.Session, cluster gocql.ClusterConfig) sysschema.Step {
		cfg := cfg
		cfg.Hooks = ownership.Hooks{&sessionHook{warnings}}
		return func(ctx context.Context) (err error) {
			*session, err = Connect(ctx, &cluster, cfg)
			return err
		}
	}
	connectData := connect(&s.data, cluster)
	connectLeases := connect(&s.leases, leaseCluster(cluster))
	connectBoth := func(ctx context.Context) error { return sysschema.Together(ctx, connectData, connectLeases) }
	create := func(ctx context.Context) error {
		s.verified = newAdmin(s.leases, cfg)
		return s.verified.createAndVerify(ctx)
	}

	steps := []sysschema.Step{connectBoth, create}
	if cluster.Keyspace == cfg.Keyspace && cfg.createsKeyspace() { // gocql cannot connect while its keyspace does not exist.
		steps = []sysschema.Step{connectLeases, create, connectData}
	}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	policy := newAdmin(s.data, cfg).Policy()
	policy.FollowUser(s.verified.Policy())
	policy.LeaseSession.Store(s.leases)
	return nil
}

// leaseCluster returns the configuration of the lease session.
func leaseCluster(cluster gocql.ClusterConfig) gocql.ClusterConfig {
	cluster.NumConns = 1
	cluster.Keyspace = ""
	cluster.PoolConfig.HostSelectionPolicy = nil // A policy serves only one session.
	return cluster
}

func (s sessions) close(ctx context.Context) { cqlclient.Close(ctx, s.data, s.leases) }

// newLeaseAdmin is newAdmin for a lease store. It uses the lease session if session is from Open. The arguments may be invalid.
func newLeaseAdmin(session *gocql.Session, cfg Config) *admin {
	a := newAdmin(session, cfg)
	if policy := a.Policy(); policy != nil && policy.LeaseSession.Load() != nil {
		return newAdmin(policy.LeaseSession.Load(), cfg)
	}
	return a
}

// echoWindow is how much later the other session can notice the same problem. Each reads its TLS files once a minute.
const echoWindow = 5 * time.Minute

// connectionWarnings reports a problem once, although both sessions usually meet it. Neither session can be silenced, because a
// node can refuse a new connection of one while the other keeps its old ones.
type connectionWarnings struct {
	hooks ownership.Hooks

	mu        sync.Mutex
	unmatched map[string]sessionWarning // The warnings that only one session has given, by their text.
}

type sessionWarning struct {
	from *sessionHook
	at   time.Time
}

// sessionHook receives the warnings of one session.
type sessionHook struct{ warnings *connectionWarnings }

func (h *sessionHook) OnTrouble(e ownership.TroubleEvent) {
	if !h.warnings.isEcho(h, e.Err.Error()) {
		hookutil.Report(h.warnings.hooks, e)
	}
}

// isEcho records a warning, and reports whether the other session has just given it.
func (w *connectionWarnings) isEcho(from *sessionHook, text string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	maps.DeleteFunc(w.unmatched, func(_ string, old sessionWarning) bool { return time.Since(old.at) > echoWindow })
	if earlier, found := w.unmatched[text]; found && earlier.from != from {
		delete(w.unmatched, text)
		return true
	}
	w.unmatched[text] = sessionWarning{from, time.Now()}
	return false
}
