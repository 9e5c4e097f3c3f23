package cluster

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// brokers is how to look at a Kafka cluster through one of its brokers.
type brokers struct {
	user, password string
	tls            bool
	id             string // what the cluster id must be; empty: any
	nodes          int    // how many must be up; 0: not looked at
}

// with runs do on the broker at address, which alone is asked.
func (b brokers) with(ctx context.Context, address string, do func(context.Context, *kgo.Broker) error) error {
	ctx, cancel := context.WithTimeoutCause(ctx, probeLimit, fmt.Errorf("no answer within %s", probeLimit))
	defer cancel()
	opts := []kgo.Opt{
		kgo.SeedBrokers(address), kgo.WithContext(ctx), kgo.RequestRetries(0), kgo.DialTimeout(probeLimit),
		kgo.RequestTimeoutOverhead(probeLimit), kgo.DisableClientMetrics(),
	}
	if b.tls {
		opts = append(opts, kgo.DialTLSConfig(ClientIdentity().Config()))
	}
	if b.user != "" {
		opts = append(opts, kgo.SASL(scram.Auth{User: b.user, Pass: b.password}.AsSha256Mechanism()))
	}
	cl, err := kgo.NewClient(opts...)
	if err != nil {
		return err
	}
	defer cl.Close()
	err = do(ctx, cl.SeedBrokers()[0])
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("%w: %w", context.Cause(ctx), err)
	}
	return err
}

// healthy returns nil when the broker at address lets a client log in and, seen through it, the cluster is whole: every
// broker is up, and every partition has a leader and all its replicas in sync.
func (b brokers) healthy(ctx context.Context, address string) error {
	return b.with(ctx, address, func(ctx context.Context, br *kgo.Broker) error {
		req := kmsg.NewPtrMetadataRequest() // of all topics
		resp, err := req.RequestWith(ctx, br)
		if err != nil {
			return err
		}
		switch {
		case b.id != "" && (resp.ClusterID == nil || *resp.ClusterID != b.id):
			return fmt.Errorf("the broker at %s belongs to another cluster", address)
		case b.nodes == 0:
			return nil
		case len(resp.Brokers) != b.nodes:
			return fmt.Errorf("%s knows %d of %d brokers", address, len(resp.Brokers), b.nodes)
		}
		var faults []error
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if p.Leader < 0 || len(p.ISR) != len(p.Replicas) {
					faults = append(faults, fmt.Errorf("partition %d of %s, seen by %s: leader %d, in sync %v of %v", p.Partition, *t.Topic, address, p.Leader, p.ISR, p.Replicas))
				}
			}
		}
		if len(faults) > 3 {
			faults = append(faults[:3], fmt.Errorf("and %d more", len(faults)-3))
		}
		return errors.Join(faults...)
	})
}

// coordinators waits until the brokers have made the topic of group offsets, so that no test pays for that.
func (b brokers) coordinators(ctx context.Context, address string) error {
	for {
		err := b.with(ctx, address, func(ctx context.Context, br *kgo.Broker) error {
			req := kmsg.NewPtrFindCoordinatorRequest()
			req.CoordinatorKey, req.CoordinatorKeys = "any", []string{"any"}
			resp, err := req.RequestWith(ctx, br)
			if err != nil {
				return err
			}
			if resp.Version < 4 {
				return kerr.ErrorForCode(resp.ErrorCode)
			}
			return kerr.ErrorForCode(resp.Coordinators[0].ErrorCode)
		})
		if err == nil {
			return nil
		}
		if cause := sleep(ctx, 4*pause); cause != nil {
			return fmt.Errorf("wait for a group coordinator: %w; last: %w", cause, err)
		}
	}
}
