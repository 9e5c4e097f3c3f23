package txnclient

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/tenure-go/tenure/internal/fencing/flow"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/ownership"
)

// Open connects and negotiates the transaction version. It fails if no seed broker answers.
func Open(ctx context.Context, group string, timeout time.Duration, opts []kgo.Opt) (_ *Client, err error) {
	c := &Client{Group: group, Timeout: timeout, History: new(History), Window: flow.NewWindow(timeout/4, timeout/2)}
	c.slow.timeout = timeout
	c.producer, err = kclient.New(timeout, opts, kgo.RequestRetries(0), kgo.DisableClientMetrics())
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			c.producer.Close()
		}
	}()
	resp, err := askSeeds(ctx, c.producer)
	if err != nil {
		return nil, err
	}
	limit, _ := c.producer.OptValue(kgo.MaxVersions).(*kversion.Versions)
	versions, err := c.negotiate(resp, cmp.Or(limit, kversion.Stable()))
	if err != nil {
		return nil, err
	}
	c.produceVersion, _ = versions.LookupMaxKeyVersion(kmsg.Produce.Int16())
	c.Kgo, err = kclient.New(timeout, opts, kgo.MaxVersions(versions), kgo.WithHooks(&c.upgrade, &c.slow), kgo.RetryTimeoutFn(func(key int16) time.Duration {
		switch kmsg.Key(key) {
		case kmsg.EndTxn, kmsg.TxnOffsetCommit, kmsg.AddPartitionsToTxn, kmsg.AddOffsetsToTxn, kmsg.InitProducerID, kmsg.OffsetCommit:
			return time.Nanosecond // No hidden retries: the caller must know of every attempt.
		}
		return timeout
	}))
	if err != nil {
		return nil, err
	}
	c.commits = c.newCommitQueue()
	return c, nil
}

// Close closes the connections.
func (c *Client) Close() {
	c.producer.Close()
	c.closing.Lock()
	c.Kgo.Close()
	c.closing.Unlock()
	c.senders.Wait()
	c.upgrade.wait(context.Background())
}

// FindBrokers refreshes the addresses to which Produce requests go. It does not wait.
func (c *Client) FindBrokers() { c.producer.ForceMetadataRefresh() }

// Versions returns the option that gives another client the same request versions.
func (c *Client) Versions() kgo.Opt {
	versions, _ := c.Kgo.OptValue(kgo.MaxVersions).(*kversion.Versions)
	return kgo.MaxVersions(versions)
}

// askSeeds returns the versions of the first seed broker that answers. cl must not retry, so that it tries each seed once.
func askSeeds(ctx context.Context, cl *kgo.Client) (resp *kmsg.ApiVersionsResponse, err error) {
	seeds, _ := cl.OptValue(kgo.SeedBrokers).([]string)
	for range seeds {
		resp, err = kclient.APIVersionsRequest().RequestWith(ctx, cl)
		if err == nil {
			return resp, CodeError("ApiVersions", resp.ErrorCode)
		}
	}
	return nil, fmt.Errorf("connecting to the brokers: %w", kclient.WithRemedy(err))
}

// negotiate sets V2 and returns the request versions to use, within the user's limit.
func (c *Client) negotiate(resp *kmsg.ApiVersionsResponse, limit *kversion.Versions) (*kversion.Versions, error) {
	brokers := kversion.FromApiVersionsResponse(resp)
	supported := func(key kmsg.Key) int16 {
		theirs, _ := brokers.LookupMaxKeyVersion(key.Int16())
		ours, _ := limit.LookupMaxKeyVersion(key.Int16())
		return min(theirs, ours)
	}
	// Fencing needs conditional epoch bumps (KIP-360) and generation checks on offsets (KIP-447).
	for _, key := range []kmsg.Key{kmsg.InitProducerID, kmsg.TxnOffsetCommit} {
		if supported(key) < 3 {
			return nil, ownership.Invalid("the version of "+key.Name(), supported(key), "must be at least 3", "upgrade the brokers, or raise kgo.MaxVersions")
		}
	}
	c.V2 = supported(kmsg.Produce) >= 12 && supported(kmsg.TxnOffsetCommit) >= 5 && supported(kmsg.EndTxn) >= 5 &&
		slices.ContainsFunc(resp.FinalizedFeatures, func(f kmsg.ApiVersionsResponseFinalizedFeature) bool {
			return f.Name == "transaction.version" && f.MaxVersionLevel >= 2
		})
	c.listsTransactions = brokers.HasKey(kmsg.ListTransactions.Int16()) && limit.HasKey(kmsg.ListTransactions.Int16())
	c.upgrade = upgradeWatch{enabled: limit.HasKey(kmsg.DescribeProducers.Int16()), asking: map[int32]chan struct{}{}}
	c.upgrade.note(brokers)
	// Later versions identify topics by id, or imply version 2 even if the cluster has not enabled it.
	caps := map[kmsg.Key]int16{
		kmsg.Produce: 11, kmsg.TxnOffsetCommit: 4, kmsg.EndTxn: 4, kmsg.AddPartitionsToTxn: 3, kmsg.OffsetCommit: 9, kmsg.OffsetFetch: 9, kmsg.Fetch: 12,
	}
	if c.V2 {
		caps[kmsg.Produce], caps[kmsg.TxnOffsetCommit], caps[kmsg.EndTxn] = 12, 5, 5
	}
	versions := kversion.Stable()
	versions.EachMaxKeyVersion(func(key, highest int16) {
		highest = cmp.Or(caps[kmsg.Key(key)], highest)
		if ours, ok := limit.LookupMaxKeyVersion(key); ok {
			highest = min(highest, ours)
		}
		versions.SetMaxKeyVersion(key, highest)
	})
	return versions, nil
}
