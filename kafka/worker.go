package kafka

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/internal/records/partition"
	"github.com/tenure-go/tenure/internal/sharding/shardset"
	"github.com/tenure-go/tenure/kafka/internal/changelog"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/kafka/internal/fetch"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/kafka/internal/txn"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/kafka/internal/worker"
	"github.com/tenure-go/tenure/ownership"
)

// Worker consumes the partitions that the group assigns to this process. Each partition has its own goroutine and tenure.
// These rules also apply to WorkerConfig.Handle, except that its running calls can finish after an orderly stop.
//
//   - The context of Work is cancelled as soon as the tenure is not held. If a Suspect tenure is confirmed, Work is
//     called again under the same token; after a loss, under a higher one. Each call starts at the committed offset,
//     unless it uses [Partition.StartAtEpoch].
//   - On Close or a cooperative revoke, Work can still commit the batch in flight, for Timing.Drain while renewals
//     succeed. Commit with context.WithoutCancel(ctx) to do so. A Suspect or Lost tenure commits nothing.
//   - Calls of Work for one partition never overlap in a process. A call that ignores its context blocks only its own
//     partition.
//   - A rebalance does not interrupt the partitions that stay. A revoked partition moves when Work has returned or its
//     safe deadline has passed.
//   - An error or panic while the partition is owned is a [Failure]. A partition that keeps failing moves to another
//     member, and one that keeps crashing its process is held back; see [ownership.ErrQuarantined].
//   - Returning nil releases the tenure. Nobody consumes the partition until the group reassigns it.
//   - An operator's pause, skip or seek cancels the context of Work, as a rebalance does. Work is then called again.
//   - Uncommitted records are delivered again. Effects outside Kafka must be idempotent, or carry the tenure's token and
//     the record's offset (package fence).
type Worker struct {
	cfg            WorkerConfig
	own            *Ownership
	engine         *worker.Worker
	fence          *txn.Fence        // nil without transactions
	client         *txnclient.Client // reads and commits offsets
	disconnect     func()
	disconnectOnce wake.Once
	fetcher        *fetch.Fetcher
	changelog      *changelog.Reader // nil without state

	//lint:ignore U1000 The sinks use it.
	workerAccess
}

// NewWorker runs the checks of [New], joins the group and starts consuming. It accepts the same options as New.
//
// It creates a missing claims topic, unless the group already has members. To replace consumers that do not use Tenure, call
// [CreateClaimsTopic] first.
//
// Missing ACLs cause an error, or a report to OnTrouble if the worker can do some work without them.
//
// The isolation level is read_committed unless kgo.FetchIsolationLevel sets another.
//
// A partition without a committed offset starts at kgo.ConsumeStartOffset, or at kgo.ConsumeResetOffset if only that is set. The
// default is the start of the log. kgo.NoResetOffset() also means the start of the log, even with AtEnd. With NoResetOffset or any other
// position, the first offset is committed at once, so a restart cannot skip records. Partitions that are added or recreated after the
// group's first start are read from their first record.
func NewWorker(ctx context.Context, cfg WorkerConfig, opts ...kgo.Opt) (*Worker, error) {
	return newWorker(ctx, cfg, nil, opts)
}

// newWorker takes the newTarget of a sink, or nil.
func newWorker(ctx context.Context, cfg WorkerConfig, newTarget partition.NewTarget[*Partition], opts []kgo.Opt) (*Worker, error) {
	fail := func(err error) (*Worker, error) { return nil, fmt.Errorf("kafka.NewWorker: %w", err) }
	if ctx == nil {
		return fail(ctxutil.ErrNil)
	}
	cfg = cfg.withDefaults()
	if err := cfg.validate(newTarget != nil); err != nil {
		return fail(errors.Join(err, cfg.Config.withDefaults().validate()))
	}
	// Validate the user's options before any client is built from them.
	if err := errors.Join(cfg.Config.withDefaults().validate(), kclient.CheckWorkerOptions(opts)); err != nil {
		return fail(err)
	}
	if cfg.Handle != nil {
		opts = kclient.CompressByDefault(opts)
	}
	opts = kclient.ShareBrokers(opts)
	w, err := startWorker(ctx, cfg, newTarget, opts)
	if needsClaimsTopic(err) { // Asking first would add a round trip to every start.
		if err := createFirstClaimsTopic(ctx, cfg.Config.withDefaults(), opts); err != nil {
			return fail(err)
		}
		w, err = startWorker(ctx, cfg, newTarget, opts)
	}
	if err != nil {
		return fail(err)
	}
	return w, nil
}

func startWorker(ctx context.Context, cfg WorkerConfig, newTarget partition.NewTarget[*Partition], opts []kgo.Opt) (*Worker, error) {
	w := &Worker{cfg: cfg, engine: worker.New(cfg.engineConfig(newTarget))}
	if err := w.start(ctx, opts); err != nil {
		w.closeClients()
		return nil, err
	}
	return w, nil
}

func (w *Worker) start(ctx context.Context, opts []kgo.Opt) error {
	group := w.cfg.Config.withDefaults()
	if err := outlast(ctx, group, opts, func() error { return w.connect(ctx, opts) }); err != nil {
		return explainStart(err, opts)
	}
	matches, err := w.listMatches(ctx, group, opts)
	if err != nil {
		return explainStart(err, opts)
	}
	report, missing, err := w.check(ctx, group, matches.Names(), opts)
	if err != nil {
		return err
	}
	if w.fetcher, err = fetch.New(w.client, w.cfg.fetchConfig(), opts); err != nil {
		return err
	}
	if err := w.alignTopics(ctx, opts); err != nil {
		return err
	}
	group.Topics, _ = w.cfg.splitTopics()
	if w.own, err = newCheckedOwnership(ctx, group, opts, report); err != nil {
		return err
	}
	w.engine.Attach(worker.Connections{Base: w.own.base, Client: w.client, Fetcher: w.fetcher, Fence: w.fence, Changelog: w.changelog})
	if matches != nil {
		w.engine.SetMatches(matches)
	}
	w.warnAbout(missing)
	w.client.OnSlowBroker(func(err error) {
		w.engine.Report(ownership.TroubleEvent{Kind: ownership.TroubleWaiting, Resource: w.cfg.Group, Attempt: 1, Err: err})
	})
	if err := shardset.WildcardWarning("WorkerConfig.Address", w.cfg.Address); err != nil {
		w.engine.Report(ownership.TroubleEvent{Kind: ownership.TroubleConfig, Resource: w.cfg.Group, Attempt: 1, Err: err})
	}
	return w.join(ctx)
}

func (w *Worker) join(ctx context.Context) error {
	role := w.engine.Role()
	role.Address = w.cfg.Address
	role.Protocol = w.cfg.protocol()
	role.SameState = w.cfg.sameState
	return w.engine.Start(ctx, w.own.newSlotMember(role))
}

func (w *Worker) connect(ctx context.Context, opts []kgo.Opt) (err error) {
	cfg := w.cfg.Config.withDefaults()
	if w.cfg.Transactions != nil {
		group := cfg.txnGroup()
		group.Claims = func() (*claimlog.Log, error) { return w.own.member.Log() } // w.own is set before any tenure.
		if w.fence, err = txn.Open(ctx, group, txn.Config(*w.cfg.Transactions), opts...); err == nil {
			w.client, w.disconnect = w.fence.Client(), w.fence.Close
			w.client.FindBrokers()      // That saves the first commit a round trip.
			if !w.cfg.ExternalOffsets { // Such work may read its position from its output, which only a takeover makes final.
				w.fence.ShareTransactions()
			}
		}
	} else if w.client, err = txnclient.Open(ctx, cfg.Group, cfg.Timing.RequestTimeout, opts); err == nil {
		w.disconnect = w.client.Close
	}
	return err
}

// Ownership returns the source of the worker's tenures, for Holder and Watch. Close the Worker, not the Ownership.
func (w *Worker) Ownership() *Ownership { return w.own }

// Close cancels all work, like [Ownership.Close], and waits for it until ctx ends or Timing.Drain has passed.
func (w *Worker) Close(ctx context.Context) error {
	if w == nil || w.own == nil {
		return nil
	}
	err := w.own.Close(ctx)
	if !wake.IsClosed(w.own.base.Closed()) {
		return err // ctx is nil, or ended while another Close is draining: the work still needs the clients
	}
	w.closeClients()
	return w.engine.Wait(err)
}

// closeClients also follows a start that has failed halfway.
func (w *Worker) closeClients() {
	if w.fetcher != nil {
		w.fetcher.Close()
	}
	if w.changelog != nil {
		w.changelog.Close()
	}
	if w.disconnect != nil {
		w.disconnectOnce.Do(w.disconnect)
	}
}
