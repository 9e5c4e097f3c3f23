package cqlclient

import (
	"bytes"
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/internal/drivers/cqldriver"
	"github.com/tenure-go/tenure/internal/drivers/cqlerror"
)

// A secrets manager can issue a new user, and then drop the former one. The open connections of that user stay logged in without
// any permission, so nothing would ever ask the AuthProvider again. After a denial, userChange therefore asks it, and closes the
// connections if it names another user. It closes none otherwise, because an outdated password could not open them again.
type userChange struct {
	provider func(*gocql.HostInfo) (gocql.Authenticator, error) // the user's
	failures *connectFailures
	follower atomic.Pointer[userChange] // see Pair

	mu        sync.Mutex
	conns     map[string][]net.Conn // by address
	users     []string              // who has logged in since the connections were last closed
	challenge []byte                // what a node has sent for a login
	askedAt   time.Time
	closedAt  time.Time
}

// askInterval limits the calls of the AuthProvider, because a role without an optional grant is denied again and again.
const askInterval = time.Second

// noteConn records a new connection. u may be nil.
func (u *userChange) noteConn(host *gocql.HostInfo, conn net.Conn) {
	if u == nil {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	address := cqldriver.Address(host)
	u.conns[address] = prepend(u.conns[address], conn)
}

// provide is the session's AuthProvider.
func (u *userChange) provide(host *gocql.HostInfo) (gocql.Authenticator, error) {
	authenticator, err := u.provider(host)
	if authenticator == nil || err != nil {
		return authenticator, err
	}
	return notedLogin{authenticator, u}, nil
}

// notedLogin records the user of a login.
type notedLogin struct {
	gocql.Authenticator
	change *userChange
}

func (l notedLogin) Challenge(challenge []byte) ([]byte, gocql.Authenticator, error) {
	response, next, err := l.Authenticator.Challenge(challenge)
	u := l.change
	u.mu.Lock()
	defer u.mu.Unlock()
	if user := plainUser(response); user != "" && !slices.Contains(u.users, user) {
		u.users = prepend(u.users, user)
		u.challenge = slices.Clone(challenge)
	}
	return response, next, err
}

// plainUser returns the user of a SASL PLAIN response, or "" for another mechanism.
func plainUser(response []byte) string {
	fields := bytes.Split(response, []byte{0})
	if len(fields) != 3 {
		return ""
	}
	return string(fields[1])
}

// reconnected handles the denial of a request that was sent at the given time. It reports whether the connections have been
// closed since then.
func (u *userChange) reconnected(ctx context.Context, host *gocql.HostInfo, sent time.Time) bool {
	var current string
	if challenge := u.beginAsking(); challenge != nil {
		current, _ = interruptible(ctx, func(context.Context) (string, error) { return u.currentUser(host, challenge) })
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if current != "" && slices.ContainsFunc(u.users, func(user string) bool { return user != current }) {
		for address, conns := range u.conns {
			u.failures.store(userChanged(address))
			for _, conn := range conns {
				go conn.Close() // gocql dials again. Closing a TLS connection can block.
			}
		}
		clear(u.conns)
		u.users = nil
		u.closedAt = time.Now()
	}
	return !u.closedAt.Before(sent)
}

// beginAsking returns nil if the AuthProvider must not be asked now.
func (u *userChange) beginAsking() (challenge []byte) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.users) == 0 || time.Since(u.askedAt) < askInterval {
		return nil
	}
	u.askedAt = time.Now()
	return u.challenge
}

func (u *userChange) currentUser(host *gocql.HostInfo, challenge []byte) (string, error) {
	authenticator, err := u.provider(host)
	if authenticator == nil || err != nil {
		return "", err
	}
	response, _, err := authenticator.Challenge(challenge)
	return plainUser(response), err
}

// afterDenial turns the denial of a former user into an outage, which callers retry. It returns any other error unchanged.
func (t *requestState) afterDenial(ctx context.Context, err error) error {
	denial, ok := cqlerror.AsServer(err)
	if !ok || denial.Code() != gocql.ErrCodeUnauthorized || isAuthOutage(err) {
		return err
	}
	t.mu.Lock()
	p, id, sent := t.policy, t.host, t.pickedAt
	t.mu.Unlock()
	if p == nil || p.dialer == nil || p.dialer.userChange == nil {
		return err
	}
	host := p.hostByID(id)
	if host == nil || !p.dialer.userChange.reconnected(ctx, host, sent) {
		return err
	}
	if follower := p.dialer.userChange.follower.Load(); follower != nil {
		follower.reconnected(ctx, host, sent)
	}
	return userChanged(cqldriver.Address(host))
}

func userChanged(address string) connectFailure {
	return connectFailure{address: address, refused: true, cause: errors.New("the former user is refused, so the session logs in as the new one")}
}

func (p *Policy) hostByID(id string) *gocql.HostInfo {
	p.mu.Lock()
	defer p.mu.Unlock()
	if i := slices.IndexFunc(p.hosts, func(h *gocql.HostInfo) bool { return h.HostID() == id }); i >= 0 {
		return p.hosts[i]
	}
	return nil
}
