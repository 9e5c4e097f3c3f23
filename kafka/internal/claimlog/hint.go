package claimlog

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/adapter/hint"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
)

// The log also stores hints, which affect no token.
//
//	hint/<scope>/<key>   {"v":1,"expires":…,"value":…}
//
// A scope has no slash. "expires" is in Unix milliseconds, by the writer's clock. A tombstone removes a hint, and every
// writer removes some expired ones, so that the keys of crashed processes do not accumulate.
const (
	hintPrefix  = "hint/"
	hintVersion = 1
	maxSwept    = 100 // expired hints that one write removes
)

type storedHint struct {
	Version int    `json:"v"`
	Expires int64  `json:"expires"`
	Value   string `json:"value"`
}

func (h storedHint) expired() bool { return time.Now().UnixMilli() >= h.Expires }

var _ hint.Store = (*Log)(nil)

// HintScope returns the scope of a hint's record, or "" for another record.
func (c Change) HintScope() string {
	name, isHint := strings.CutPrefix(c.Key, hintPrefix)
	if !isHint {
		return ""
	}
	scope, _, _ := strings.Cut(name, "/")
	return scope
}

// HintKey returns the key of a hint's record within its scope.
func (c Change) HintKey() string { return strings.TrimPrefix(c.Key, hintPrefix+c.HintScope()+"/") }

// applyHint applies a foreign record if it is a hint. The caller holds mu.
func (l *Log) applyHint(c *Change, key string, value []byte) {
	if !strings.HasPrefix(key, hintPrefix) {
		return
	}
	c.Key = key
	var h storedHint
	if json.Unmarshal(value, &h) != nil || h.Version != hintVersion {
		delete(l.hints, key)
		return
	}
	_, known := l.hints[key]
	c.Hint = h.Value
	c.NewHint = !known
	l.hints[key] = h
}

// Hints implements [hint.Store], from the records read so far.
func (l *Log) Hints(_ context.Context, scope string) (map[string]string, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	prefix := hintPrefix + scope + "/"
	values := map[string]string{}
	for key, h := range l.hints {
		if name, found := strings.CutPrefix(key, prefix); found && !h.expired() {
			values[name] = h.Value
		}
	}
	return values, nil
}

// Hint returns one unexpired value from the records read so far, or "".
func (l *Log) Hint(scope, key string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if h := l.hints[hintPrefix+scope+"/"+key]; !h.expired() {
		return h.Value
	}
	return ""
}

// PutHints appends hints that have values. After an error, any of them may be in the log.
func (l *Log) PutHints(ctx context.Context, hints []hint.Hint) error {
	var records []*kgo.Record
	for _, h := range hints {
		records = append(records, hintRecord(l.topic, h))
	}
	if len(records) == 0 {
		return nil
	}
	return l.produce(ctx, records)
}

// PutHint implements [hint.Store]. An empty value removes the hint. The log orders the writes, so h.Version is unused.
func (l *Log) PutHint(ctx context.Context, h hint.Hint) error {
	records := l.expiredHints()
	records = append(records, hintRecord(l.topic, h))
	if h.Value == "" {
		// Compaction removes tombstones. A reader that cannot append needs a record at the end of the log; see Sync.
		key, value := Record{Kind: kindMark, nonce: newNonce()}.encode()
		records = append(records, &kgo.Record{Topic: l.topic, Key: key, Value: value})
	}
	err := l.produce(ctx, records)
	if errors.Is(err, context.Canceled) && ctx.Err() == nil {
		// kgo fails all buffered records of a partition when the first one's caller cancels. A duplicate hint is harmless.
		err = l.produce(ctx, records)
	}
	return err
}

func hintRecord(topic string, h hint.Hint) *kgo.Record {
	record := &kgo.Record{Topic: topic, Key: []byte(hintPrefix + h.Scope + "/" + h.Key)}
	if h.Value != "" {
		record.Value, _ = json.Marshal(storedHint{hintVersion, time.Now().Add(h.TTL).UnixMilli(), h.Value}) // It cannot fail.
	}
	return record
}

// AppendOptions are the options of a client for [AppendHints]. A duplicate hint is harmless, so it needs no producer id.
func AppendOptions() []kgo.Opt {
	return []kgo.Opt{
		kgo.DisableIdempotentWrite(),
		kgo.RequiredAcks(kgo.AllISRAcks()),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(0),
	}
}

// AppendHints appends hints with values to a claims topic without reading it. The client's own context must end with ctx.
func AppendHints(ctx context.Context, cl *kgo.Client, topic string, hints ...hint.Hint) error {
	var records []*kgo.Record
	for _, h := range hints {
		records = append(records, hintRecord(topic, h))
	}
	return kclient.WithACL(cl.ProduceSync(ctx, records...).FirstErr(), "Write on topic "+topic)
}

// expiredHints returns tombstones.
func (l *Log) expiredHints() (records []*kgo.Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for key, h := range l.hints {
		if h.expired() && len(records) < maxSwept {
			records = append(records, &kgo.Record{Topic: l.topic, Key: []byte(key)})
		}
	}
	return records
}
