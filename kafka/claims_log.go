package kafka

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/ownership"
)

// errDoubt: the log that was read is not the log any more, or cannot be read. Every
// tenure is in doubt, and every claim is made anew.
var errDoubt = errors.New("the claims log can no longer be relied on")

// claimsLog reads the claims topic from its beginning and follows its tail, and
// appends to it. It is of one topic id: when that changes, when the log was
// truncated, when it cannot be read or written, it is over, and done tells; another one
// is opened in its place with the highest token that this one knew.
//
// All methods are safe for concurrent use.
type claimsLog struct {
	cl      *kgo.Client
	connect func(context.Context) (*kgo.Client, error)
	admin   *kadm.Client
	topic   string
	id      string
	done    chan struct{} // closed when the reader has stopped
	stop    context.CancelCauseFunc

	mu        sync.Mutex
	f         *fold
	next      int64           // offset after the last record read
	lastValid int64           // of the last valid record
	known     ownership.Token // highest base or token seen
	err       error           // why it is over
	changed   chan struct{}   // closed at the next record, or the end
	waiting   map[string]chan ownership.Token
}

// grantedClaim is a claim that was read back.
type grantedClaim struct {
	slot, attempt string
	token         ownership.Token
}

// logOptions are appended to the user's, so they win.
func logOptions(cfg Config) []kgo.Opt {
	topic := cfg.ClaimsTopic
	return []kgo.Opt{
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}),
		// Any place that is not in the log any more is data loss, never a new start.
		kgo.ConsumeResetOffset(kgo.NoResetOffset()),
		kgo.KeepControlRecords(),       // they count in offsets
		kgo.KeepRetryableFetchErrors(), // the first of a topic that is gone tells: see same
		kgo.FetchIsolationLevel(kgo.ReadUncommitted()),
		kgo.AlwaysRetryEOF(),
		kgo.Rack(""), // from the leader: a follower tells the end late
		kgo.RequiredAcks(kgo.AllISRAcks()),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		// One that is given up may still land: it is a ghost then. Without this the
		// client would wait for a frozen leader, whatever the context says.
		kgo.AllowIdempotentProduceCancellation(),
		kgo.ProducerLinger(time.Millisecond),
		kgo.FetchMaxWait(time.Second), // a longer one notices a deleted topic late
		// An append to a frozen leader holds up those that follow it, to the next leader
		// too, until the client gives the connection up.
		kgo.ProduceRequestTimeout(max(cfg.Timing.RequestTimeout, 100*time.Millisecond)),
		kgo.MetadataMinAge(250 * time.Millisecond), // how soon a new leader is found, and a new topic noticed
	}
}

// openLog opens the claims topic, checked, reads it to its end, and makes sure that
// every claim from now on has a token above known and cfg.TokenFloor: it writes a
// base if there is none, or a raise. ctx bounds that; the log itself lives until
// close. onChange, if not nil, is called with every record, in order; it must not
// block, nor call the log.
func openLog(ctx context.Context, cfg Config, known ownership.Token, onChange func(change), opts ...kgo.Opt) (*claimsLog, error) {
	running, stop := context.WithCancelCause(context.Background())
	connect := func(ctx context.Context) (*kgo.Client, error) {
		return newClient(cfg.Timing.RequestTimeout, opts, append(logOptions(cfg), kgo.WithContext(ctx))...)
	}
	cl, err := connect(running)
	if err != nil {
		stop(nil)
		return nil, err
	}
	l := &claimsLog{
		connect: connect, cl: cl, admin: kadm.NewClient(cl), topic: cfg.ClaimsTopic, known: max(known, cfg.TokenFloor),
		done: make(chan struct{}), changed: make(chan struct{}), waiting: map[string]chan ownership.Token{},
	}
	if l.id, err = checkTopic(ctx, l.admin, cfg); err != nil {
		stop(nil)
		cl.Close()
		return nil, err
	}
	l.f = newFold(l.id)
	l.stop = stop
	go l.read(running, onChange)
	if err := l.begin(ctx, cfg); err != nil {
		l.close()
		return nil, fmt.Errorf("opening the claims log %s: %w", l.topic, err)
	}
	return l, nil
}

// close ends the log, and returns when its reader and its client have ended. The
// client's context has ended by then, so it waits for no broker.
func (l *claimsLog) close() {
	l.stop(ownership.ErrClosed)
	<-l.done
	l.cl.Close()
}

// begin reads to the end and writes what is missing there.
func (l *claimsLog) begin(ctx context.Context, cfg Config) error {
	// While a broker that has died is still taken for the leader nobody can read. That
	// ends within the brokers' own session, which ours exceeds.
	for until := time.Now().Add(cfg.Timing.TTL); ; {
		err := l.sync(ctx)
		if err == nil {
			break
		}
		if permanent(err) || time.Now().After(until) || pause(ctx, 100*time.Millisecond) != nil {
			return err
		}
	}
	// The client has learnt the topic's id between the check and now, and never takes
	// another one. If it is the same at both, that is the one that is read.
	if _, id, err := describe(ctx, l.admin, l.topic); err != nil || id != l.id {
		return errors.Join(fmt.Errorf("%w: the topic's id was %s and is %s", errDoubt, l.id, id), err)
	}
	for {
		l.mu.Lock()
		group, base, need, enough := l.f.group, l.f.base, l.known, l.f.base > 0 && (l.known == 0 || l.f.outruns(l.known))
		l.mu.Unlock()
		if group != "" && group != cfg.Group {
			return ownership.Invalid("ClaimsTopic", l.topic, fmt.Sprintf("must be of Group %q alone, and holds the claims of group %q", cfg.Group, group),
				"choose another, or leave it empty: two groups end each other's tenures")
		}
		var missing []record
		if group == "" {
			missing = append(missing, record{kind: kindGroup, topic: l.id, group: cfg.Group, nonce: newNonce()})
		}
		if !enough {
			value := int64(need)
			if base == 0 {
				value = max(value, time.Now().UnixMicro())
			}
			if value > maxBase {
				return fmt.Errorf("no token is left above %d: a base must be at most %d", value, int64(maxBase))
			}
			missing = append(missing, record{kind: kindBase, topic: l.id, base: value, nonce: newNonce()})
		}
		if len(missing) == 0 {
			return nil
		}
		// An unknown outcome is resolved by reading: if it is not there in time, another
		// under a fresh key follows, and both may stand.
		rctx, cancel := context.WithTimeout(ctx, cfg.Timing.RequestTimeout)
		_, err := l.append(rctx, missing...)
		if err == nil {
			err = l.sync(rctx)
		}
		cancel()
		if permanent(err) {
			return err
		}
		if ctx.Err() != nil {
			return errors.Join(context.Cause(ctx), err)
		}
	}
}

// permanent reports whether to try again would not help.
func permanent(err error) bool {
	var k *kerr.Error
	return errors.Is(err, errDoubt) || errors.Is(err, ownership.ErrClosed) || errors.As(err, &k) && !k.Retriable || errors.Is(err, kerr.UnknownTopicID)
}

// append appends records together and waits for all. An error says that some may
// not have been appended, or may yet be: unknown.
func (l *claimsLog) append(ctx context.Context, records ...record) ([]*kgo.Record, error) {
	list := make([]*kgo.Record, len(records))
	for i, r := range records {
		if err := r.check(); err != nil {
			return nil, err
		}
		key, value := r.encode()
		list[i] = &kgo.Record{Topic: l.topic, Partition: 0, Key: key, Value: value}
	}
	// The client waits for a dialer, however long that takes, whatever the context says.
	appended := make(chan error, 1)
	go func() { appended <- l.cl.ProduceSync(ctx, list...).FirstErr() }()
	var err error
	select {
	case err = <-appended:
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	if permanent(err) {
		// The client keeps a refusal of its producer id for ever. It comes before the first
		// append, so a log that is over for that has no tenures.
		if _, _, refused := l.cl.ProducerID(ctx); permanent(refused) {
			l.stop(fmt.Errorf("%w: its client can append nothing: %w", errDoubt, explain(refused)))
		}
	}
	if err != nil {
		return nil, fmt.Errorf("appending to the claims log: %w", explain(err))
	}
	return list, nil
}

// read follows the log until it is closed or becomes invalid.
func (l *claimsLog) read(ctx context.Context, onChange func(change)) {
	defer close(l.done)
	var err error
	for err == nil {
		var records []*kgo.Record
		records, err = l.poll(ctx, l.cl)
		for i := 0; i < len(records) && err == nil; i++ {
			var c change
			if c, err = l.one(records[i]); err == nil && onChange != nil {
				onChange(c)
			}
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.err = err
	close(l.changed)
}

// poll fetches the next records. It drops records that arrive with a fatal error, as they may follow a gap.
func (l *claimsLog) poll(ctx context.Context, cl *kgo.Client) ([]*kgo.Record, error) {
	fetches := cl.PollFetches(ctx)
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	for _, e := range fetches.Errors() {
		if !retriableFetch(e.Err) {
			return nil, fmt.Errorf("%w: %w", errDoubt, explain(e.Err))
		}
	}
	if fetches.Err() != nil {
		if err := l.same(ctx); err != nil {
			return nil, err
		}
	}
	return fetches.Records(), nil
}

// same reports, after an error of the reader that may pass, whether the topic is
// another one by now. The client itself would find out, but takes ten seconds and
// more; and right after an election brokers give the same errors. A topic that is not
// there is looked for again: a broker that has just started may not know it yet.
func (l *claimsLog) same(ctx context.Context) error {
	for range 10 {
		if err := pause(ctx, 100*time.Millisecond); err != nil {
			return err
		}
		rctx, cancel := context.WithTimeout(ctx, time.Second)
		_, id, err := describe(rctx, l.admin, l.topic)
		cancel()
		switch {
		case err == nil && id != l.id:
			return fmt.Errorf("%w: the topic %s was deleted and created anew: its id was %s and is %s", errDoubt, l.topic, l.id, id)
		case !errors.Is(err, kerr.UnknownTopicOrPartition):
			return context.Cause(ctx)
		}
	}
	return fmt.Errorf("%w: the topic %s is not there any more", errDoubt, l.topic)
}

// one applies a record to the state. A control record's key is not ours, so it counts as foreign.
func (l *claimsLog) one(r *kgo.Record) (change, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c, err := l.f.add(position{r.LeaderEpoch, r.Offset}, r.Key, r.Value)
	if err != nil {
		return c, fmt.Errorf("%w: %w", errDoubt, err)
	}
	l.next = r.Offset + 1
	if c.kind != kindForeign && c.kind != kindDamaged {
		l.lastValid = r.Offset
	}
	l.known = max(l.known, c.grant, ownership.Token(l.f.base))
	if w := l.waiting[c.attempt]; w != nil && c.grant > 0 {
		delete(l.waiting, c.attempt)
		w <- c.grant // Buffered.
	}
	close(l.changed)
	l.changed = make(chan struct{})
	return c, nil
}

// stuckAfter is far longer than the reading of what was appended takes, and short
// enough to wait for once.
const stuckAfter = time.Second

// sync returns when all that was in the log at the moment of the call has been read.
func (l *claimsLog) sync(ctx context.Context) error {
	// By the end that the leader tells, not by the last record: an empty log need not
	// begin at 0.
	ends, err := l.admin.ListEndOffsets(ctx, l.topic)
	if err == nil {
		err = ends.Error()
	}
	starts, err2 := l.admin.ListStartOffsets(ctx, l.topic)
	if err2 == nil {
		err2 = starts.Error()
	}
	if err := errors.Join(err, err2); err != nil {
		return fmt.Errorf("asking for the end of the claims log: %w", explain(err))
	}
	end, _ := ends.Lookup(l.topic, 0)
	start, _ := starts.Lookup(l.topic, 0)
	// The last offsets can be empty: tombstones, written by hand, that compaction has
	// removed since. A mark behind them is reached.
	stuck := time.NewTimer(stuckAfter)
	defer stuck.Stop()
	for end.Offset > start.Offset {
		changed, err := l.passed(end.Offset)
		if err != nil || changed == nil {
			return err
		}
		select {
		case <-changed:
		case <-stuck.C:
			if _, err := l.append(ctx, record{kind: kindMark, nonce: newNonce()}); err != nil {
				return err
			}
		case <-ctx.Done():
			return fmt.Errorf("reading the claims log to offset %d, now at %d: %w", end.Offset, l.position(), context.Cause(ctx))
		}
	}
	return nil
}

// passed returns nil if all before an offset was read, and otherwise a channel that is
// closed when more was.
func (l *claimsLog) passed(offset int64) (<-chan struct{}, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.err != nil:
		return nil, l.err
	case l.next >= offset:
		return nil, nil
	}
	return l.changed, nil
}

// publish appends records and waits until the reader has applied them.
func (l *claimsLog) publish(ctx context.Context, records ...record) error {
	appended, err := l.append(ctx, records...)
	if err != nil {
		return err
	}
	for {
		changed, err := l.passed(appended[len(appended)-1].Offset + 1)
		if err != nil || changed == nil {
			return err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// claim claims the slots together and returns the claims that were read back, which
// are all of them unless there is an error. A claim whose append is not known to
// have succeeded, or that is not read back within timeout, is made anew under
// another attempt: the first may yet land, as a ghost, which harms nobody.
func (l *claimsLog) claim(ctx context.Context, owner ownership.Owner, member string, generation int32, timeout time.Duration, slots []string) ([]grantedClaim, error) {
	var granted []grantedClaim
	for {
		records := make([]record, len(slots))
		answers := make([]chan ownership.Token, len(slots))
		l.mu.Lock()
		for i, slot := range slots {
			records[i] = record{kind: kindClaim, slot: slot, attempt: newNonce(), owner: owner.String(), member: member, generation: generation}
			answers[i] = make(chan ownership.Token, 1)
			l.waiting[records[i].attempt] = answers[i]
		}
		l.mu.Unlock()
		rctx, cancel := context.WithTimeout(ctx, timeout)
		_, err := l.append(rctx, records...)
		var left []string
		for i, r := range records {
			token := l.await(rctx, answers[i], err)
			if token == 0 {
				l.mu.Lock()
				delete(l.waiting, r.attempt)
				l.mu.Unlock()
				left = append(left, r.slot)
				continue
			}
			granted = append(granted, grantedClaim{r.slot, r.attempt, token})
		}
		cancel()
		l.mu.Lock()
		over := l.err
		l.mu.Unlock()
		switch {
		case over != nil: // claims that were read from a log that is over are none
			return nil, over
		case len(left) == 0:
			return granted, nil
		case permanent(err) || errors.Is(err, ownership.ErrInvalid):
			return granted, err
		case ctx.Err() != nil:
			return granted, fmt.Errorf("%w: %d of %d claims were not read back: %w", ownership.ErrUnknown, len(left), len(left)+len(granted), errors.Join(context.Cause(ctx), err))
		}
		slots = left
		if err != nil {
			_ = pause(ctx, 50*time.Millisecond) // its end is noticed above, after one more attempt
		}
	}
}

// await returns the token that was read back, or 0. After a failed append it does
// not wait for what may never come.
func (l *claimsLog) await(ctx context.Context, answer chan ownership.Token, failed error) ownership.Token {
	if failed == nil {
		select {
		case token := <-answer:
			return token
		case <-l.done:
		case <-ctx.Done():
		}
	}
	select {
	case token := <-answer:
		return token
	default:
		return 0
	}
}

// position returns the offset after the last record read.
func (l *claimsLog) position() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.next
}

// over returns why the log is over, or nil, and the highest base or token seen.
func (l *claimsLog) over() (known ownership.Token, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.known, l.err
}

// tells returns the holder of a resource in a slot, according to the records read so far.
func (l *claimsLog) tells(slot, resource string) ownership.Holder {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.f.holder(slot, resource)
}

// heldByOthers returns the status records of the tenures that other processes hold.
func (l *claimsLog) heldByOthers(self ownership.Owner) (held []record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	owner := self.String()
	for _, s := range l.f.slots {
		if s.note.held && s.note.owner != owner {
			held = append(held, s.note)
		}
	}
	return held
}

// replay reads the log again from its start to its current end and calls visit for each record.
func (l *claimsLog) replay(ctx context.Context, visit func(c change, written time.Time)) error {
	if err := l.sync(ctx); err != nil {
		return err
	}
	// Compaction removes a valid record only if a later one replaces it, so this offset is always reached.
	l.mu.Lock()
	last := l.lastValid
	l.mu.Unlock()
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	cl, err := l.connect(ctx)
	if err != nil {
		return err
	}
	defer cl.Close()
	defer stop(nil) // Runs first, so that Close waits for no broker.
	defer context.AfterFunc(l.cl.Context(), func() { stop(errDoubt) })()
	for state := newFold(l.id); state.last.offset < last; {
		records, err := l.poll(ctx, cl)
		if err != nil {
			return err
		}
		for _, r := range records {
			c, err := state.add(position{r.LeaderEpoch, r.Offset}, r.Key, r.Value)
			if err != nil {
				return err
			}
			visit(c, r.Timestamp)
		}
	}
	return nil
}

// retriableFetch reports whether a fetch error leaves the reader's position valid.
func retriableFetch(err error) bool {
	var network *net.OpError
	return kerr.IsRetriable(err) || kgo.IsRetryableBrokerErr(err) || errors.As(err, &network)
}
