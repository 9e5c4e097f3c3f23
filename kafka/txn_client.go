package kafka

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/tenure-go/tenure/ownership"
)

// The one client of all slots' transactions. A client of kgo's own transactions has
// one transactional id; a thousand of them take 755 MB. So requests are made up here,
// which also shows each copy of them: a copy that was not answered may take effect
// much later (KAFKA-17754), and nothing may be at stake for it by then.

// txnVersions caps what is spoken. By topics' names, not ids: those came with the
// next version each. Where the cluster has not been told to use transactions of
// version 2 (KIP-890), a newer request would do so all the same.
func txnVersions(v2 bool, users *kversion.Versions) *kversion.Versions {
	caps := map[kmsg.Key]int16{kmsg.Produce: 11, kmsg.TxnOffsetCommit: 4, kmsg.EndTxn: 4, kmsg.AddPartitionsToTxn: 3, kmsg.OffsetCommit: 9, kmsg.OffsetFetch: 9, kmsg.Fetch: 12}
	if v2 {
		caps[kmsg.Produce], caps[kmsg.TxnOffsetCommit], caps[kmsg.EndTxn] = 12, 5, 5
	}
	versions := kversion.Stable()
	for key, most := range caps {
		versions.SetMaxKeyVersion(key.Int16(), most)
	}
	if users != nil {
		versions.EachMaxKeyVersion(func(key, most int16) {
			if theirs, ok := users.LookupMaxKeyVersion(key); ok && theirs < most {
				versions.SetMaxKeyVersion(key, theirs)
			}
		})
	}
	return versions
}

// txnOptions are appended to the user's, so they win.
func txnOptions(versions *kversion.Versions, timeout time.Duration) []kgo.Opt {
	once := map[int16]bool{}
	for _, key := range []kmsg.Key{kmsg.EndTxn, kmsg.TxnOffsetCommit, kmsg.AddPartitionsToTxn, kmsg.AddOffsetsToTxn, kmsg.InitProducerID, kmsg.OffsetCommit} {
		once[key.Int16()] = true
	}
	return []kgo.Opt{
		kgo.MaxVersions(versions),
		// No copies are sent but by this package, which must know of each.
		kgo.RetryTimeoutFn(func(key int16) time.Duration {
			if once[key] {
				return time.Nanosecond
			}
			return timeout
		}),
	}
}

// openTxnClient connects, and finds out which protocol of transactions there is.
func openTxnClient(ctx context.Context, timeout time.Duration, opts []kgo.Opt) (cl *kgo.Client, v2 bool, err error) {
	probe, err := newClient(timeout, opts)
	if err != nil {
		return nil, false, err
	}
	users, _ := probe.OptValue(kgo.MaxVersions).(*kversion.Versions)
	var resp *kmsg.ApiVersionsResponse
	var pace pace
	for {
		req := kmsg.NewPtrApiVersionsRequest()
		req.ClientSoftwareName, req.ClientSoftwareVersion = "kgo", "1"
		rctx, cancel := context.WithTimeout(ctx, timeout)
		resp, err = req.RequestWith(rctx, probe)
		cancel()
		if err == nil {
			err = checkCode("asking the brokers what they speak", resp.ErrorCode)
		}
		if err == nil || meaningOfError(err) != transient {
			break
		}
		if waited := pace.wait(ctx); waited != nil {
			err = fmt.Errorf("%w: %w", waited, err)
			break
		}
	}
	probe.Close()
	if err != nil {
		return nil, false, fmt.Errorf("asking the brokers what they speak: %w", err)
	}
	for _, f := range resp.FinalizedFeatures {
		if f.Name == "transaction.version" && f.MaxVersionLevel >= 2 {
			v2 = true
		}
	}
	theirs := kversion.FromApiVersionsResponse(resp)
	// Of a producer that comes back, the broker must ask whether it was fenced
	// meanwhile (KIP-360); and of offsets, whether their member is (KIP-447).
	for _, need := range []struct {
		key   kmsg.Key
		least int16
	}{{kmsg.InitProducerID, 3}, {kmsg.TxnOffsetCommit, 3}} {
		most, ok := theirs.LookupMaxKeyVersion(need.key.Int16())
		if users != nil && ok {
			if u, has := users.LookupMaxKeyVersion(need.key.Int16()); !has || u < most {
				most, ok = u, has
			}
		}
		if !ok || most < need.least {
			return nil, false, ownership.Invalid("the brokers' version of "+need.key.Name(), most, fmt.Sprintf("must be at least %d", need.least),
				"use brokers of Kafka 2.5 or later, and kgo.MaxVersions that permits it")
		}
	}
	for key, least := range map[kmsg.Key]int16{kmsg.Produce: 12, kmsg.TxnOffsetCommit: 5, kmsg.EndTxn: 5} {
		if most, ok := theirs.LookupMaxKeyVersion(key.Int16()); !ok || most < least {
			v2 = false
		}
		if users != nil {
			if most, ok := users.LookupMaxKeyVersion(key.Int16()); !ok || most < least {
				v2 = false
			}
		}
	}
	cl, err = newClient(timeout, opts, txnOptions(txnVersions(v2, users), timeout)...)
	return cl, v2, err
}

// initProducer makes the holder of (id, epoch), or, with −1 and −1, whoever asks, the
// only producer of the transactional id. It ends the open transaction, if there is
// one: with the abort of what was not told to end, or after the end that it was told.
func (f *Fence) initProducer(ctx context.Context, txnID string, id int64, epoch int16) (int64, int16, error) {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID = kmsg.StringPtr(txnID)
	req.TransactionTimeoutMillis = int32(f.cfg.TransactionTimeout.Milliseconds())
	req.ProducerID, req.ProducerEpoch = id, epoch
	ctx, cancel := context.WithTimeout(ctx, f.timeout)
	defer cancel()
	resp, err := req.RequestWith(ctx, f.cl)
	if err == nil {
		err = checkCode("InitProducerID", resp.ErrorCode)
	}
	if err != nil {
		return -1, -1, opError("InitProducerID", err)
	}
	return resp.ProducerID, resp.ProducerEpoch, nil
}

func (f *Fence) endTxn(ctx context.Context, txnID string, id int64, epoch int16, commit bool) (int64, int16, error) {
	req := kmsg.NewPtrEndTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Commit = txnID, id, epoch, commit
	ctx, cancel := context.WithTimeout(ctx, f.timeout)
	defer cancel()
	resp, err := req.RequestWith(ctx, f.cl)
	if err == nil {
		err = checkCode("EndTxn", resp.ErrorCode)
	}
	if err != nil {
		return -1, -1, opError("EndTxn", err)
	}
	if f.v2 && resp.ProducerID >= 0 {
		return resp.ProducerID, resp.ProducerEpoch, nil
	}
	return id, epoch, nil
}

// addPartitions is needed before version 2 only, as is addGroup.
func (f *Fence) addPartitions(ctx context.Context, txnID string, id int64, epoch int16, batches []*batch) error {
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch = txnID, id, epoch
	index, seen := map[string]int{}, map[topicPartition]bool{}
	for _, b := range batches {
		if seen[b.topicPartition] {
			continue
		}
		seen[b.topicPartition] = true
		i, ok := index[b.topic]
		if !ok {
			i = len(req.Topics)
			index[b.topic] = i
			t := kmsg.NewAddPartitionsToTxnRequestTopic()
			t.Topic = b.topic
			req.Topics = append(req.Topics, t)
		}
		req.Topics[i].Partitions = append(req.Topics[i].Partitions, b.partition)
	}
	ctx, cancel := context.WithTimeout(ctx, f.timeout)
	defer cancel()
	resp, err := req.RequestWith(ctx, f.cl)
	if err != nil {
		return opError("AddPartitionsToTxn", err)
	}
	// Where one partition is refused the others are "not attempted".
	var faults []error
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if k := kerr.TypedErrorForCode(p.ErrorCode); k != nil {
				faults = append(faults, &answerError{op: "AddPartitionsToTxn", kerr: k, topic: t.Topic, partition: p.Partition})
			}
		}
	}
	for _, fault := range faults {
		if !errors.Is(fault, kerr.OperationNotAttempted) {
			return fault
		}
	}
	return errors.Join(faults...)
}

func (f *Fence) addGroup(ctx context.Context, txnID string, id int64, epoch int16) error {
	req := kmsg.NewPtrAddOffsetsToTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Group = txnID, id, epoch, f.group
	ctx, cancel := context.WithTimeout(ctx, f.timeout)
	defer cancel()
	resp, err := req.RequestWith(ctx, f.cl)
	if err == nil {
		err = checkCode("AddOffsetsToTxn", resp.ErrorCode)
	}
	return opError("AddOffsetsToTxn", err)
}

// errNoMember: an offset commit without a member and generation passes every check of
// the group, so none is sent.
var errNoMember = errors.New("there is no member and generation to commit with; nothing was sent")

// commitOffset puts the slot's offset into the transaction, in the name of the member
// and of the generation that were captured when the slot was assigned. That is what
// the group checks: the transaction of a member that is out cannot commit, even if it
// has the newest epoch of the transactional id, which anybody can get.
func (f *Fence) commitOffset(ctx context.Context, txnID string, id int64, epoch int16, meta groupMeta, at offsetMark) error {
	if meta.member == "" || meta.generation < 0 {
		return errNoMember
	}
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Group = txnID, id, epoch, f.group
	req.MemberID, req.Generation = meta.member, meta.generation
	t := kmsg.NewTxnOffsetCommitRequestTopic()
	t.Topic = at.topic
	p := kmsg.NewTxnOffsetCommitRequestTopicPartition()
	p.Partition, p.Offset, p.LeaderEpoch, p.Metadata = at.partition, at.offset, at.epoch, &at.metadata
	t.Partitions = append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	ctx, cancel := context.WithTimeout(ctx, f.timeout)
	defer cancel()
	resp, err := req.RequestWith(ctx, f.cl)
	if err == nil {
		if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
			return errors.New("TxnOffsetCommit: the answer names no partition")
		}
		err = checkCode("TxnOffsetCommit", resp.Topics[0].Partitions[0].ErrorCode)
	}
	return opError("TxnOffsetCommit", err)
}

// offsetMark is how far the slot's records were worked on.
type offsetMark struct {
	topicPartition
	offset   int64
	epoch    int32
	metadata string // see topicInfo.offsetMetadata
}

// produce appends batches of partitions that one broker leads, and notes where they
// stand. It returns an error for each, nil for those that were appended.
func (f *Fence) produce(ctx context.Context, leader int32, txnID string, batches []*batch) []error {
	ctx, cancel := context.WithTimeout(ctx, f.timeout)
	defer cancel()
	req := kmsg.NewPtrProduceRequest()
	req.TransactionID, req.Acks, req.TimeoutMillis = kmsg.StringPtr(txnID), -1, int32(f.timeout.Milliseconds())
	topics, index := map[string]int{}, map[topicPartition]int{}
	for i, b := range batches {
		at, ok := topics[b.topic]
		if !ok {
			at = len(req.Topics)
			topics[b.topic] = at
			t := kmsg.NewProduceRequestTopic()
			t.Topic = b.topic
			req.Topics = append(req.Topics, t)
		}
		p := kmsg.NewProduceRequestTopicPartition()
		p.Partition, p.Records = b.partition, b.raw
		req.Topics[at].Partitions = append(req.Topics[at].Partitions, p)
		index[b.topicPartition] = i
	}
	faults := make([]error, len(batches))
	kresp, err := f.cl.Broker(int(leader)).Request(ctx, req)
	for i := range faults {
		faults[i] = opError("Produce", errNotNamed)
		if err != nil {
			faults[i] = opError("Produce", err)
		}
	}
	if err != nil {
		return faults
	}
	for _, t := range kresp.(*kmsg.ProduceResponse).Topics {
		for _, p := range t.Partitions {
			i, ok := index[topicPartition{t.Topic, p.Partition}]
			if !ok {
				continue
			}
			batches[i].offset, faults[i] = p.BaseOffset, nil
			if k := kerr.TypedErrorForCode(p.ErrorCode); k != nil {
				e := &answerError{op: "Produce", kerr: k, topic: t.Topic, partition: p.Partition}
				if p.ErrorMessage != nil {
					e.message = *p.ErrorMessage
				}
				faults[i] = e
			}
		}
	}
	return faults
}

// fate of a transaction, as the log shows it to readers of what is committed.
type fate uint8

const (
	undecided fate = iota // it has not ended
	landed
	undone
	unseen // its records are not there any more
)

// readBack finds out from the log what became of the transaction that the batch
// belongs to.
func (f *Fence) readBack(ctx context.Context, id int64, b *batch) (fate, error) {
	ctx, cancel := context.WithTimeout(ctx, f.timeout)
	defer cancel()
	leader, err := f.topics.leader(ctx, b.topicPartition, topicMinAge)
	if err != nil {
		return undecided, err
	}
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.MaxBytes, req.IsolationLevel, req.SessionEpoch = -1, 64<<20, 1, -1
	// Of the partition a byte: its first batch comes whole, whatever its size.
	t := kmsg.NewFetchRequestTopic()
	t.Topic = b.topic
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = b.partition, b.offset, 1
	t.Partitions = append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	kresp, err := f.cl.Broker(int(leader)).Request(ctx, req)
	if err != nil {
		return undecided, opError("Fetch", err)
	}
	resp := kresp.(*kmsg.FetchResponse)
	if err := checkCode("Fetch", resp.ErrorCode); err != nil {
		return undecided, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return undecided, opError("Fetch", errNotNamed)
	}
	got := resp.Topics[0].Partitions[0]
	switch k := kerr.TypedErrorForCode(got.ErrorCode); {
	case k == kerr.OffsetOutOfRange:
		return unseen, nil
	case k != nil:
		return undecided, &answerError{op: "Fetch", kerr: k, topic: b.topic, partition: b.partition}
	case got.LastStableOffset <= b.offset:
		return undecided, nil
	}
	var first kmsg.RecordBatch
	if err := first.ReadFrom(got.RecordBatches); err != nil || first.FirstOffset != b.offset || first.ProducerID != id {
		return unseen, nil
	}
	for _, a := range got.AbortedTransactions {
		if a.ProducerID == id && a.FirstOffset == b.offset {
			return undone, nil
		}
	}
	return landed, nil
}

// errNotNamed: an answer without what was asked about.
var errNotNamed = errors.New("the answer does not name the partition")

func opError(op string, err error) error {
	var a *answerError
	if err == nil || errors.As(err, &a) {
		return err
	}
	var k *kerr.Error
	if errors.As(err, &k) {
		return &answerError{op: op, kerr: k}
	}
	return fmt.Errorf("%s: %w", op, err)
}

// pace waits between tries: longer each time, and never past ctx.
type pace struct{ next time.Duration }

func (p *pace) wait(ctx context.Context) error {
	p.next = min(max(2*p.next, 5*time.Millisecond), time.Second)
	return pause(ctx, p.next)
}

// maxRequestBytes keeps a Produce request well below the brokers' default socket.request.max.bytes.
const maxRequestBytes = 16 << 20

// produceNext sends the first batch of each partition, to all leaders in parallel, and returns the
// result for each batch that it tried.
func (f *Fence) produceNext(ctx context.Context, txnID string, batches []*batch, maxAge time.Duration) map[*batch]error {
	results, seen := map[*batch]error{}, map[topicPartition]bool{}
	byLeader, size := map[int32][]*batch{}, map[int32]int{}
	for _, b := range batches {
		if seen[b.topicPartition] {
			continue
		}
		seen[b.topicPartition] = true
		if leader, err := f.topics.leader(ctx, b.topicPartition, maxAge); err != nil {
			results[b] = err
		} else if size[leader] < maxRequestBytes {
			byLeader[leader], size[leader] = append(byLeader[leader], b), size[leader]+len(b.raw)
		}
	}
	var mu sync.Mutex
	var all sync.WaitGroup
	for leader, batches := range byLeader {
		send := func() {
			errs := f.produce(ctx, leader, txnID, batches)
			mu.Lock()
			defer mu.Unlock()
			for i, b := range batches {
				results[b] = errs[i]
			}
		}
		if len(byLeader) == 1 {
			send()
		} else {
			all.Go(send)
		}
	}
	all.Wait()
	return results
}
