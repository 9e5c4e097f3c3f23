package cqlclient

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/internal/drivers/cqldriver"
	"github.com/tenure-go/tenure/ownership"
)

// Open creates a session. Unlike gocql, it returns when ctx ends.
func Open(ctx context.Context, cluster *gocql.ClusterConfig) (*gocql.Session, error) {
	opened := make(chan *gocql.Session, 1)
	session, err := interruptible(ctx, func(context.Context) (*gocql.Session, error) {
		defer close(opened)
		s, err := createSession(cluster, cluster.CreateSession)
		opened <- s
		return s, err
	})
	if err != nil && ctx.Err() != nil {
		go func() { // gocql keeps connecting until its ConnectTimeout
			if late := <-opened; late != nil {
				Close(ctx, late)
			}
		}()
	}
	if err != nil {
		return nil, fmt.Errorf("connecting to %s: %w", strings.Join(cluster.Hosts, ", "), explainConnect(err))
	}
	return session, nil
}

// createSession closes the half-open session that the driver can leave behind. gocql leaves one if the user's host policy refuses
// it with a panic, and the fork after any error.
func createSession(cluster *gocql.ClusterConfig, create func() (*gocql.Session, error)) (session *gocql.Session, _ error) {
	defer func() {
		p, ok := cluster.PoolConfig.HostSelectionPolicy.(*Policy)
		if session == nil && ok && p.session != nil && !p.session.Closed() {
			time.Sleep(50 * time.Millisecond) // Close misses gocql's heartbeat goroutine unless that has started.
			Close(context.Background(), p.session)
		}
	}()
	return create()
}

// IsOverloadedAtConnect is IsOverloaded for an error of Open. gocql has flattened it to text, and has not used the host policy yet.
func IsOverloadedAtConnect(err error) bool {
	return err != nil && overloadedText.MatchString(err.Error())
}

// overloadedText matches the messages of Cassandra's limits on the bytes and the rate of requests, and on their time in its queue.
var overloadedText = regexp.MustCompile(`is overloaded|overloaded state|timed out before it could start`)

// Close closes sessions from Open as [cqldriver.Close] does. It first stops their dials, for which the driver would wait. A session
// may be nil.
func Close(ctx context.Context, sessions ...*gocql.Session) {
	sessions = slices.DeleteFunc(sessions, func(s *gocql.Session) bool { return s == nil })
	for _, session := range sessions {
		if p := New(session, gocql.Serial).Policy(); p != nil {
			p.dialer.base.isStopped.Store(true)
		}
	}
	cqldriver.Close(ctx, sessions...)
}

// explainConnect is Explain for connection errors, which gocql flattens to text.
func explainConnect(err error) error {
	text := strings.ToLower(err.Error())
	refused := explainRefusal(err)
	switch {
	case err == context.DeadlineExceeded: // only without a custom cause
		return fmt.Errorf("no node has answered in time: %w; check that Cassandra is up and the addresses are right", err)
	case IsOverloadedAtConnect(err):
		return fmt.Errorf("the nodes are overloaded: %w; reduce the load", err)
	case RefusesPageSize(err):
		return fmt.Errorf("the server refuses the driver's page size: %w; lower ClusterConfig.PageSize to page_size_fail_threshold", err)
	case strings.Contains(text, "sharing token aware"):
		return ownership.Invalid("PoolConfig.HostSelectionPolicy", "a policy that has served a session", "must be new", "make a new policy, or a new configuration, for each call")
	case strings.Contains(text, gocql.ErrNoHosts.Error()):
		return fmt.Errorf("no address was given: %w; pass some to gocql.NewCluster", gocql.ErrNoHosts)
	case refused != nil:
		return refused
	case strings.Contains(text, "host was filtered"):
		return fmt.Errorf("no contact point passes the HostFilter: %w; give addresses that it accepts", err)
	case errors.Is(err, gocql.ErrNoConnectionsStarted): // the control connection succeeded
		return fmt.Errorf("no node accepted the session: %w; check that the keyspace exists, if ClusterConfig.Keyspace names one, and any HostFilter", err)
	case strings.Contains(text, "failed to resolve any of the provided hostnames"):
		return fmt.Errorf("no address can be resolved: %w; check the host names and DNS", err)
	case strings.Contains(text, "no response to connection startup"), strings.Contains(text, "no response received from cassandra"):
		return fmt.Errorf("no node answers after it has accepted the connection: %w; check that it is not overloaded and, with logins, that the replicas of system_auth are up", err)
	case strings.Contains(text, "unable to dial") || strings.Contains(text, "connection refused") ||
		strings.Contains(text, "unable to connect") || strings.Contains(text, "i/o timeout"):
		return fmt.Errorf("no node answers: %w; check that Cassandra is up and the addresses are right", err)
	}
	return Explain(err)
}
