package kafka

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"reflect"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/retry"
	"github.com/tenure-go/tenure/ownership"
)

// newClient makes a client of the user's options, and of ours, which win. A frozen broker
// is given up before it costs a tenure, and another one asked: one that takes a connection
// and is silent as well as one that takes none, unless the user sets how long to dial.
func newClient(timeout time.Duration, users []kgo.Opt, ours ...kgo.Opt) (*kgo.Client, error) {
	timeout = max(timeout, 100*time.Millisecond) // the least that kgo takes
	// Hooks add to the user's, the rest replaces it.
	ours = append([]kgo.Opt{kgo.RequestTimeoutOverhead(timeout), kgo.WithHooks(&lookout{})}, ours...)
	cl, err := kgo.NewClient(slices.Concat([]kgo.Opt{kgo.DialTimeout(timeout)}, users, ours)...)
	if err != nil {
		return nil, ownership.Invalid("opts", "refused by kgo", "must make a client", err.Error())
	}
	return cl, nil
}

// lookout has a client ask which brokers there are when one was silent. A coordinator that
// refuses connections is forgotten, but kgo 1.22.3 goes on asking one that takes them and
// says nothing, as a frozen process does, long after the brokers have chosen another.
//
// However many requests time out, the client has one question about brokers under way at
// a time, at most.
type lookout struct{ cl *kgo.Client }

func (l *lookout) OnNewClient(cl *kgo.Client) { l.cl = cl }

func (l *lookout) OnBrokerRead(_ kgo.BrokerMetadata, _ int16, _ int, _, _ time.Duration, err error) {
	if errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.DeadlineExceeded) {
		l.cl.ForceMetadataRefresh() // does not wait
	}
}

// groupOptions are those that this package must set itself, or that void what it
// promises. Each is told by its value: options of kgo are functions, and only a
// client knows what they set.
var groupOptions = []struct {
	option string
	set    func(value []any) bool // as kgo.Client.OptValues returns it
	why    string
	remedy string
}{
	{"ConsumerGroup", given, "must be left to this package", "set Config.Group"},
	{"ShareGroup", given, "must not be used: a share group assigns no partitions", "remove it"},
	{"ConsumeTopics", given, "must be left to this package", "set Config.Topics"},
	{"ConsumePartitions", given, "must not be used: the group assigns", "set Config.Topics"},
	{"ConsumeRegex", given, "must not be used: a topic that comes to match would be owned without anybody having said so", "set Config.Topics"},
	{"InstanceID", given, "must not be used: with static membership a second process of the same id replaces the first without a rebalance, and both believe", "remove it"},
	{"TransactionalID", given, "must be left to this package, which has one for each slot", "remove it"},
	{"ServerSideBalancer", given, "must not be used: brokers move partitions then without asking their owner in time", "remove it"},
	{"GroupProtocol", differs("consumer"), "must be left at consumer", "remove it"},
	{"Balancers", foreignBalancers, "must be cooperative-sticky alone: it is the one that moves a partition only after its owner has let go of it", "remove it"},
	{"OnPartitionsAssigned", given, "must be left to this package", "remove it: tenures tell what is assigned"},
	{"OnPartitionsRevoked", given, "must be left to this package: tenures end inside it", "remove it: a tenure's context tells"},
	{"OnPartitionsLost", given, "must be left to this package: tenures end inside it", "remove it: a tenure's context tells"},
	{"OnOffsetsFetched", given, "must be left to this package", "remove it"},
	{"AdjustFetchOffsetsFn", given, "must be left to this package", "remove it"},
	{"AutoCommitMarks", given, "must not be used: offsets are committed through the tenure", "remove it"},
	{"GreedyAutoCommit", given, "must not be used: offsets are committed through the tenure", "remove it"},
	{"AutoCommitInterval", differs(5 * time.Second), "must not be used: offsets are committed through the tenure", "remove it"},
	{"AutoCommitCallback", given, "must not be used: offsets are committed through the tenure", "remove it"},
	{"BlockRebalanceOnPoll", given, "must not be used: a worker that is stuck would hold up the whole group, and the end of its own tenures", "remove it"},
	{"ConsumeStartOffset", nowhere, "must be the start or the end of the log, an offset, or a moment (AfterMilli)", "choose one of these; kgo.ConsumeResetOffset sets it too, where that alone is given"},
	{"SessionTimeout", differs(45 * time.Second), "must be left to this package", "set Config.Timing.TTL"},
	{"RebalanceTimeout", differs(60 * time.Second), "must be left to this package", "set Config.RebalanceTimeout"},
	{"HeartbeatInterval", differs(3 * time.Second), "must be left to this package", "set Config.Timing.RenewEvery"},
	{"DisableIdempotentWrite", given, "must not be used: a repeated append could land twice and out of order", "remove it"},
	{"DefaultProduceTopicAlways", given, "must not be used: claims would go to that topic", "remove it"},
	{"ManualFlushing", given, "must not be used: claims would never be sent", "remove it"},
	{"StopProducerOnDataLossDetected", given, "must not be used: after one loss nothing could be claimed any more", "remove it"},
	{"WithContext", given, "must not be used: a context that ends would stop the client without ending tenures first", "call Close"},
}

// given reports whether an option was set to more than its zero value: true, a
// name, a list, a function.
func given(value []any) bool {
	if len(value) == 2 { // those that are pointers inside kgo
		return value[1] == true
	}
	v := reflect.ValueOf(value[0])
	return v.IsValid() && !v.IsZero() && (v.Kind() != reflect.Slice && v.Kind() != reflect.Map || v.Len() > 0)
}

// differs reports whether an option was set to another value than kgo's default.
func differs(def any) func([]any) bool {
	return func(value []any) bool { return value[0] != def }
}

// nowhere reports whether work without a committed offset would begin at no place (AtCommitted),
// or at one that only kgo finds.
func nowhere(value []any) bool {
	first, _ := value[0].(kgo.Offset)
	return parseStartOffset(first).at < -2
}

func foreignBalancers(value []any) bool {
	balancers, ok := value[0].([]kgo.GroupBalancer)
	return !ok || len(balancers) != 1 || reflect.TypeOf(balancers[0]) != reflect.TypeOf(kgo.CooperativeStickyBalancer()) ||
		balancers[0].ProtocolName() != kgo.CooperativeStickyBalancer().ProtocolName()
}

// checkOptions reports every option of the user that cannot be accepted. What kgo
// itself refuses is one fault more; it names only its first.
//
// It builds a client to ask it, one that connects to nothing and ends at once. Its
// hooks hear of that.
func checkOptions(opts []kgo.Opt) error {
	for i, o := range opts {
		if o == nil {
			return ownership.Invalid(fmt.Sprintf("opts[%d]", i), "nil", "must not be nil", "remove it")
		}
	}
	deaf := []kgo.Opt{kgo.DialTLSConfig(nil), kgo.Dialer(func(context.Context, string, string) (net.Conn, error) {
		return nil, errors.New("this client only tells its options")
	})}
	// kgo refuses callbacks and the like without a group, before it would tell them.
	for _, extra := range [][]kgo.Opt{nil, {kgo.ConsumerGroup("probe")}} {
		told := &optionReader{grouped: extra != nil}
		cl, err := kgo.NewClient(slices.Concat(opts, deaf, extra, []kgo.Opt{kgo.WithHooks(told)})...)
		if err != nil {
			continue
		}
		cl.Close()
		return errors.Join(told.faults, refusal(opts, extra))
	}
	return refusal(opts, nil)
}

func refusal(opts, extra []kgo.Opt) error {
	if err := kgo.ValidateOpts(slices.Concat(opts, extra)...); err != nil {
		return ownership.Invalid("opts", "refused by kgo", "must make a client", err.Error())
	}
	return nil
}

// optionReader reads the options in a hook that is called before the client begins:
// a client of a group then puts functions of its own where there are none.
type optionReader struct {
	grouped bool // the group is not the user's
	faults  error
}

func (r *optionReader) OnNewClient(cl *kgo.Client) {
	var faults []error
	for _, o := range groupOptions {
		// One that a later version of kgo does not know any more cannot be set either.
		value := cl.OptValues(o.option)
		if len(value) > 0 && o.set(value) && !(r.grouped && o.option == "ConsumerGroup") {
			faults = append(faults, ownership.Invalid("option kgo."+o.option, "set", o.why, o.remedy))
		}
	}
	r.faults = errors.Join(faults...)
}

// outageOptions returns the options of a client that must survive a broker outage. kgo treats a refused connection, a
// failed DNS lookup or an immediate EOF as misconfiguration and drops its group assignment. The startup check has
// already connected with the same options, so these options make kgo retry.
func outageOptions(timeout time.Duration, users []kgo.Opt) ([]kgo.Opt, error) {
	probe, err := newClient(timeout, users)
	if err != nil {
		return nil, err
	}
	defer probe.Close()
	dial := probe.OptValue(kgo.Dialer).(func(context.Context, string, string) (net.Conn, error))
	opts := []kgo.Opt{
		kgo.AlwaysRetryEOF(),
		kgo.RetryBackoffFn(func(int) time.Duration { return retry.Jitter(250 * time.Millisecond) }),
		kgo.DialTLSConfig(nil), // dial includes TLS.
		kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dial(ctx, network, address)
			if err != nil {
				return nil, &net.OpError{Op: "dial", Err: temporaryError{err}}
			}
			return conn, nil
		}),
	}
	// With kgo's default, the group would notice added partitions after five minutes.
	if probe.OptValue(kgo.MetadataMaxAge) == 5*time.Minute {
		opts = append(opts, kgo.MetadataMaxAge(max(topicAge, probe.OptValue(kgo.MetadataMinAge).(time.Duration))))
	}
	return opts, nil
}

// temporaryError makes kgo retry an error. It has no Unwrap, because kgo would classify the cause.
type temporaryError struct{ error }

func (temporaryError) Temporary() bool { return true }
