package containertest

import (
	"context"
	"errors"
	"fmt"

	"github.com/testcontainers/testcontainers-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// A Kafka is one running broker.
type Kafka struct {
	server
	// Config is the argument of StartKafka, with one replica and AllowSingleReplica.
	Config kafka.Config
}

// addressFile is where the broker finds the address that clients reach it by. The engine chooses the port when the container
// starts, and the broker must tell it to every client.
const addressFile = "/tmp/address"

// StartKafka starts a broker. It creates the claims topic of cfg, and the slots topic or cfg.Topics, each with one
// replica. Each topic in cfg.Topics gets the broker's num.partitions, which is 3 unless an option sets it, as in
// the Partitions example.
//
// The caller must Close the broker. A failed start removes the container, and its error includes the end of the
// broker's log.
func StartKafka(ctx context.Context, cfg kafka.Config, options ...testcontainers.ContainerCustomizer) (*Kafka, error) {
	cfg.Replicas, cfg.AllowSingleReplica = 1, true
	ended, end := context.WithCancel(ctx)
	end()
	// With a cancelled context, this call only validates cfg.
	if err := kafka.CreateClaimsTopic(ended, cfg); errors.Is(err, ownership.ErrInvalid) {
		return nil, fmt.Errorf("containertest.StartKafka: %w", err)
	}
	s, err := start(ctx, "apache/kafka:4.4.0", "9092/tcp", append([]testcontainers.ContainerCustomizer{
		testcontainers.WithEntrypoint("bash", "-c", `until [ -s `+addressFile+` ]; do sleep 0.1; done
export KAFKA_ADVERTISED_LISTENERS="PLAINTEXT://$(cat `+addressFile+`),INTERNAL://localhost:9094"
exec /etc/kafka/docker/run`),
		testcontainers.WithAdditionalLifecycleHooks(testcontainers.ContainerLifecycleHooks{
			PostStarts: []testcontainers.ContainerHook{func(ctx context.Context, c testcontainers.Container) error {
				address, err := reach(ctx, c, "9092/tcp")
				if err != nil {
					return err
				}
				return c.CopyToContainer(ctx, []byte(address), addressFile, 0o644)
			}},
		}),
		testcontainers.WithEnv(map[string]string{
			"KAFKA_NODE_ID": "1", "KAFKA_PROCESS_ROLES": "broker,controller",
			"KAFKA_LISTENERS":                                "PLAINTEXT://:9092,CONTROLLER://:9093,INTERNAL://:9094",
			"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP":           "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,INTERNAL:PLAINTEXT",
			"KAFKA_INTER_BROKER_LISTENER_NAME":               "INTERNAL",
			"KAFKA_CONTROLLER_LISTENER_NAMES":                "CONTROLLER",
			"KAFKA_CONTROLLER_QUORUM_VOTERS":                 "1@localhost:9093",
			"KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR":         "1",
			"KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR": "1",
			"KAFKA_TRANSACTION_STATE_LOG_MIN_ISR":            "1",
			"KAFKA_NUM_PARTITIONS":                           "3",
			// Allow short sessions and fast rebalances.
			"KAFKA_GROUP_MIN_SESSION_TIMEOUT_MS":     "1000",
			"KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS": "0",
			"KAFKA_BROKER_SESSION_TIMEOUT_MS":        "3000",
			"KAFKA_BROKER_HEARTBEAT_INTERVAL_MS":     "500",
			"KAFKA_HEAP_OPTS":                        "-Xms256m -Xmx384m",
		}),
		waitForLog("Kafka Server started"),
	}, options...))
	if err != nil {
		return nil, fmt.Errorf("containertest.StartKafka: %w", err)
	}
	k := &Kafka{server: s, Config: cfg}
	if err := k.createTopics(ctx); err != nil {
		return nil, fmt.Errorf("containertest.StartKafka: %w", k.fail(ctx, err))
	}
	return k, nil
}

// Seeds returns the client option with the broker's address.
func (k *Kafka) Seeds() kgo.Opt { return kgo.SeedBrokers(k.address) }

func (k *Kafka) createTopics(ctx context.Context) error {
	if k.Config.Slots > 0 {
		if err := kafka.CreateSlotsTopic(ctx, k.Config, k.Seeds()); err != nil {
			return err
		}
	} else if len(k.Config.Topics) > 0 {
		cl, err := kgo.NewClient(k.Seeds())
		if err != nil {
			return err
		}
		defer cl.Close()
		made, err := kadm.NewClient(cl).CreateTopics(ctx, -1, -1, nil, k.Config.Topics...)
		if err != nil {
			return fmt.Errorf("creating topics: %w", err)
		}
		for _, t := range made {
			if t.Err != nil && !errors.Is(t.Err, kerr.TopicAlreadyExists) {
				return fmt.Errorf("creating the topic %s: %w", t.Topic, t.Err)
			}
		}
	}
	return kafka.CreateClaimsTopic(ctx, k.Config, k.Seeds())
}
