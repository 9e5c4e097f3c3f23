package example

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// SendPayments creates the topics if they are missing, and sends 100 payments to the first. The keys are account-0 to
// account-9, and the values are the amounts 1 to 100.
func (e *Env) SendPayments(ctx context.Context, brokers kgo.Opt, topics ...string) error {
	client, err := kgo.NewClient(brokers, kgo.DefaultProduceTopic(topics[0]))
	if err != nil {
		return err
	}
	defer client.Close()
	for _, topic := range topics {
		if _, err := kadm.NewClient(client).CreateTopic(ctx, 4, int16(e.replication), nil, topic); err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			return fmt.Errorf("creating topic %s: %w", topic, err)
		}
	}
	var records []*kgo.Record
	for i := range 100 {
		records = append(records, kgo.KeyStringRecord(fmt.Sprint("account-", i%10), fmt.Sprint(i+1)))
	}
	return client.ProduceSync(ctx, records...).FirstErr()
}
