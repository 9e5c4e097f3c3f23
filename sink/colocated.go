package sink

import (
	"context"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/kafka"
)

// colocatedLayout stores the data and the position of a Kafka partition in one partition of the table.
type colocatedLayout struct{ data *table }

func (l colocatedLayout) takeOver(ctx context.Context, p *kafka.Partition) (store, writeFunc, error) {
	key := l.data.s.cfg.Partition(p.Topic(), p.ID())
	to, err := l.data.takeOver(ctx, p.Tenure(), key)
	return to, l.data.s.newApplier(to, p.Tenure(), key).write, err
}

func (l colocatedLayout) read(ctx context.Context, topic string, partition int32) (position, error) {
	return l.data.readAtQuorum(ctx, l.data.s.cfg.Partition(topic, partition))
}

func (l colocatedLayout) check(ctx context.Context) (cassandra.Report, error) {
	return l.data.fence.Check(ctx)
}
