package backend

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/cmd/tenure/internal/endpoint"
	"github.com/tenure-go/tenure/internal/drivers/kafkaname"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// Kafka is the [Backend] of one cluster.
type Kafka struct {
	Env     *Env
	Options []kgo.Opt
	Admin   *kadm.Client

	adminOptions []kgo.Opt
	skipNotice   sync.Once

	mu          sync.Mutex
	conversions map[string]error // What observers have reported, by group.
}

// KafkaConfig returns the library's configuration for a group and the global flags.
func (e *Env) KafkaConfig(group string) kafka.Config {
	cfg := kafka.Config{
		Group: group, Replicas: kafkaname.DefaultReplicas, AllowSingleReplica: e.AllowSingleReplica,
		Timing: ownership.Timing{TTL: e.TTL}, TokenFloor: ownership.Token(e.TokenFloor),
		Hooks: ownership.Hooks{}, // Each command prints its own messages.
	}
	if group == e.Group {
		cfg.ClaimsTopic = e.ClaimsTopic
	}
	if e.AllowSingleReplica {
		cfg.Replicas, cfg.AllowShortSession = 1, true // With one broker, no TTL outlasts its failure.
	}
	return cfg
}

// ConnectKafka opens a client, which is closed when the command ends.
func (e *Env) ConnectKafka(ctx context.Context) (*Kafka, error) {
	b := &Kafka{Env: e, conversions: map[string]error{}}
	return b, e.Kafka.Connect(ctx, b.open)
}

// adminTimeout is how long the command's own requests wait for a broker. One silent broker must not use up --timeout.
func (b *Kafka) adminTimeout() time.Duration { return max(4*time.Second, b.Env.Timeout/4) }

func (b *Kafka) open(ctx context.Context, c endpoint.Connection) error {
	if err := c.CheckSASL(); err != nil {
		return err
	}
	adminTimeout := b.adminTimeout()
	b.Options = append(c.KafkaOptions(max(b.Env.Timeout, console.DefaultTimeout)), kgo.FetchMaxPartitionBytes(256<<10))
	b.adminOptions = append(c.KafkaOptions(adminTimeout), kgo.DialTimeout(adminTimeout), kgo.RequestTimeoutOverhead(adminTimeout))
	client, err := kgo.NewClient(b.adminOptions...)
	if err != nil {
		return err
	}
	b.Env.AtExit(client.Close)
	b.Admin = kadm.NewClient(client)
	return c.PingKafka(ctx, client)
}

// Separate returns a backend with its own connections, because a broker answers the requests of a connection in order. It is safe
// for concurrent use. The caller closes the result's Admin.
func (b *Kafka) Separate(ctx context.Context) (*Kafka, error) {
	admin, err := kadm.NewOptClient(slices.Concat(b.adminOptions, []kgo.Opt{kgo.WithContext(ctx), kgo.DisableClientMetrics()})...)
	if err != nil {
		return nil, err
	}
	return &Kafka{Env: b.Env, Options: b.Options, Admin: admin, adminOptions: b.adminOptions, conversions: map[string]error{}}, nil
}

func (b *Kafka) Observer(ctx context.Context, group string) (ownership.Observer, error) {
	return b.Observe(ctx, group)
}

// Observe is Observer with the concrete type. The caller closes the result.
func (b *Kafka) Observe(ctx context.Context, group string) (*kafka.Observer, error) {
	cfg := b.Env.KafkaConfig(group)
	cfg.Hooks = ownership.Hooks{OnTrouble(b.noticeConversion)}
	return kafka.NewObserver(ctx, cfg, b.Options...)
}

// noticeConversion warns once of each group that a KIP-848 consumer has joined.
func (b *Kafka) noticeConversion(e ownership.TroubleEvent) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if errors.Is(e.Err, kafka.ErrGroupConverted) && b.conversions[e.Resource] == nil {
		b.conversions[e.Resource] = e.Err
		b.Env.Notice("group %s: %v", e.Resource, e.Err)
	}
}

// Conversion returns kafka.ErrGroupConverted if an observer of the group has reported it.
func (b *Kafka) Conversion(group string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.conversions[group]
}

func (b *Kafka) Revoke(ctx context.Context, group string, h ownership.Holder, _ bool) error {
	return kafka.Revoke(ctx, b.Env.KafkaConfig(group), h, b.Options...)
}

// CreateTopics creates a group's missing claims and slots topics.
func (b *Kafka) CreateTopics(ctx context.Context, cfg kafka.Config) error {
	if cfg.Slots != 0 {
		if err := kafka.CreateSlotsTopic(ctx, cfg, b.Options...); err != nil {
			return err
		}
	}
	return kafka.CreateClaimsTopic(ctx, cfg, b.Options...)
}
