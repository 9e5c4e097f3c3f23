package fetch

import (
	"context"
	"math"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/kafka/internal/kclient"
)

// hooks reports a Worker's input to the user's kgo hooks. It reports a record when Work receives it, so that transaction
// markers and dropped records get no span, and spans take no memory in the buffers.
type hooks struct {
	plugins    *kclient.Plugins
	buffered   []kgo.HookFetchRecordBuffered
	unbuffered []kgo.HookFetchRecordUnbuffered
}

func (f *hooks) OnNewClient(cl *kgo.Client) {
	f.plugins = kclient.PluginsOf(cl)
	f.buffered = kclient.Hooks[kgo.HookFetchRecordBuffered](f.plugins)
	f.unbuffered = kclient.Hooks[kgo.HookFetchRecordUnbuffered](f.plugins)
}

func (f *hooks) OnFetchBatchRead(broker kgo.BrokerMetadata, topic string, partition int32, batch kgo.FetchBatchMetrics) {
	kclient.Notify(f.plugins, func(h kgo.HookFetchBatchRead) { h.OnFetchBatchRead(broker, topic, partition, batch) })
}

// spanMemory is what a tracer attaches to a record and to its output. kotel needs about 1.3 kB for each span.
const spanMemory = 3 << 10

// MaxRecords returns how many records a batch may have, so that what the hooks attach to them fits a share of the budget.
func (f *Fetcher) MaxRecords() int {
	if len(f.hooks.buffered) == 0 {
		return math.MaxInt
	}
	return max(1, f.Share()/spanMemory)
}

// PollStarted tells the hooks that the consumer asks for a batch.
func (f *Fetcher) PollStarted(ctx context.Context) {
	kclient.Notify(f.hooks.plugins, func(h kgo.HookPollStart) { h.OnPollStart(ctx) })
}

// Delivered passes records to the hooks. It runs in the goroutine of Work, so a hook's panic is a failure of Work.
//
// The hooks may change a record for its consumer, as in kgo. A failed attempt fetches its records again, so they see each one once. They
// cannot change its position in the log, from which the stored position follows.
func (f *Fetcher) Delivered(records []*kgo.Record) {
	if len(f.hooks.buffered)+len(f.hooks.unbuffered) == 0 {
		return
	}
	for _, r := range records {
		offset, epoch := r.Offset, r.LeaderEpoch
		for _, h := range f.hooks.buffered {
			h.OnFetchRecordBuffered(r)
		}
		for _, h := range f.hooks.unbuffered {
			h.OnFetchRecordUnbuffered(r, true)
		}
		r.Offset, r.LeaderEpoch = offset, epoch
	}
}
