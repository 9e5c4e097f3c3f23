package kclient

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A Seed is one connection to a seed broker, which several clients share. kgo would open one for each client, besides those to the
// same broker under its id, and brokers limit connections and logins. kgo cannot share a connection, so:
//
//  1. A client's only seed is a pipe within the process. The Seed answers the pipe's handshake and login itself.
//  2. It relays all other requests unchanged. kgo sends a seed only those that any broker can answer, such as Metadata, and never
//     records, renewals or transactions.
//  3. The first failed request ends the sharing, and each client continues with seeds of its own. So a Seed has no part in an
//     outage.
type Seed struct {
	cl        *kgo.Client
	users     []kgo.Opt
	userSeeds []string
	dialer    dialFunc // The user's.

	// Set by Connect.
	broker   *kgo.Broker
	versions kmsg.ApiVersionsResponse

	sharing context.Context
	end     context.CancelFunc
	mu      sync.Mutex // Orders additions to pipes before Close waits.
	pipes   sync.WaitGroup
}

// pipeAddress stands for the pipe. It is never resolved.
const pipeAddress = "shared-seed.invalid:9092"

func isPipe(broker kgo.BrokerMetadata) bool {
	return broker.NodeID < 0 && addressOf(broker) == pipeAddress
}

// NewSeed sends no request. timeout is for its own requests, and dialTimeout for the other connections of its clients.
func NewSeed(timeout, dialTimeout time.Duration, users []kgo.Opt) (*Seed, error) {
	probe, err := New(dialTimeout, users) // It never connects.
	if err != nil {
		return nil, err
	}
	defer probe.Close()
	s := &Seed{users: users, dialer: probe.OptValue(kgo.Dialer).(dialFunc)}
	s.userSeeds, _ = probe.OptValue(kgo.SeedBrokers).([]string)
	if s.cl, err = New(timeout, users, kgo.RequestRetries(0), LogWarningsOnly(users)); err != nil {
		return nil, err
	}
	s.sharing, s.end = context.WithCancel(context.Background())
	s.pipes.Go(func() {
		<-s.sharing.Done()
		s.cl.Close()
	})
	return s, nil
}

// Connect tries the next of the user's seeds.
func (s *Seed) Connect(ctx context.Context) error {
	shard := s.cl.RequestSharded(ctx, APIVersionsRequest())[0]
	err := shard.Err
	if err == nil {
		s.broker = s.cl.Broker(int(shard.Meta.NodeID))
		s.versions = *shard.Resp.(*kmsg.ApiVersionsResponse)
		err = CodeError(s.versions.ErrorCode, nil)
	}
	if err != nil {
		return fmt.Errorf("connecting to the brokers: %w", WithRemedy(err))
	}
	return nil
}

// APIVersionsRequest has the fields that brokers require.
func APIVersionsRequest() *kmsg.ApiVersionsRequest {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName = "kgo"
	req.ClientSoftwareVersion = "1"
	return req
}

// Options returns the user's options for clients that share the Seed. Connect must have succeeded.
func (s *Seed) Options() []kgo.Opt {
	return append(slices.Clip(s.users), seedOption{kgo.WithHooks(), s})
}

// Close ends the sharing. The clients keep working. It may be called again.
func (s *Seed) Close() {
	s.mu.Lock()
	s.end()
	s.mu.Unlock()
	s.pipes.Wait()
}

// seedOption does nothing, so that it reaches every client that is made from the same options.
type seedOption struct {
	kgo.Opt
	seed *Seed
}

// seedIn returns nil if opts have no Seed.
func seedIn(opts []kgo.Opt) *Seed {
	for _, opt := range opts {
		if shared, ok := opt.(seedOption); ok {
			return shared.seed
		}
	}
	return nil
}

// SeedVersions returns the response that the Seed in opts got when it connected, or nil.
func SeedVersions(opts []kgo.Opt) *kmsg.ApiVersionsResponse {
	if s := seedIn(opts); s != nil {
		return new(s.versions)
	}
	return nil
}

// pipeOptions applies rule 1 to a new client.
func pipeOptions(users []kgo.Opt) []kgo.Opt {
	s := seedIn(users)
	if s == nil || s.sharing.Err() != nil {
		return nil
	}
	return []kgo.Opt{kgo.SeedBrokers(pipeAddress), kgo.DialTLSConfig(nil), kgo.Dialer(s.dial)} // The user's dialer includes TLS.
}

func (s *Seed) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if address != pipeAddress {
		return s.dialer(ctx, network, address)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sharing.Err() != nil {
		return nil, temporaryError{errors.New("the shared connection to a seed broker has ended")}
	}
	client, server := net.Pipe()
	s.pipes.Go(func() { s.serve(server) })
	return pipeConn{client}, nil
}
