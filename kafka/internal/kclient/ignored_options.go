package kclient

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// ignoredOptions have no effect on fenced writes, although a user may rely on them. Options that only tune kgo's producer get no
// warning.
var ignoredOptions = []struct {
	option string
	is     func(kgo.Opt) bool
	remedy string
}{
	{"AllowAutoTopicCreation", isAutoCreation, "create the topics first"},
	{"BrokerMaxWriteBytes", lowersWriteLimit, "it can only raise the limit"},
	{"ProducerBatchMaxBytes", lowersBatchLimit, "to lower the limit, set FenceConfig.MaxBatchBytes"},
	{"TransactionTimeout", oneOf(kgo.TransactionTimeout(0)), "set FenceConfig.TransactionTimeout"},
	{"ProduceRequestTimeout", oneOf(kgo.ProduceRequestTimeout(0)), "set Config.Timing.RequestTimeout"},
	{"RecordDeliveryTimeout", oneOf(kgo.RecordDeliveryTimeout(0)), "a write is retried until its context or tenure ends"},
	{"RecordRetries", oneOf(kgo.RecordRetries(0)), "a write is retried until its context or tenure ends"},
	{"MaxBufferedRecords", oneOf(kgo.MaxBufferedRecords(0)), "a Writer's queue has a fixed size"},
	{"MaxBufferedBytes", oneOf(kgo.MaxBufferedBytes(0)), "a Writer's queue has a fixed size"},
	{"ProducerOnDataLossDetected", oneOf(kgo.ProducerOnDataLossDetected(nil)), "the function is never called"},
	{"RackAwarePartitioning", oneOf(kgo.RackAwarePartitioning()), "records go to the leaders of all racks"},
}

// IgnoredOptions returns one warning that names the user's ignoredOptions, or nil.
func IgnoredOptions(users []kgo.Opt) error {
	var found []string
	for _, o := range ignoredOptions {
		if slices.ContainsFunc(users, o.is) {
			found = append(found, fmt.Sprintf("kgo.%s (%s)", o.option, o.remedy))
		}
	}
	if len(found) == 0 {
		return nil
	}
	return fmt.Errorf("these client options have no effect on fenced writes: %s", strings.Join(found, ", "))
}

// kgo's defaults.
const (
	defaultRequestBytes = 100 << 20
	defaultBatchBytes   = 1_000_012
)

// An option's value is opaque, so these functions let kgo compare it: a batch must fit a request, and a fetch must fit a response.

func lowersWriteLimit(opt kgo.Opt) bool {
	return isWriteLimit(opt) && kgo.ValidateOpts(opt, kgo.ProducerBatchMaxBytes(defaultRequestBytes)) != nil
}

func lowersReadLimit(opt kgo.Opt) bool {
	return isReadLimit(opt) && kgo.ValidateOpts(opt, kgo.FetchMaxBytes(defaultRequestBytes)) != nil
}

func lowersBatchLimit(opt kgo.Opt) bool {
	return isBatchLimit(opt) && kgo.ValidateOpts(opt, kgo.BrokerMaxWriteBytes(defaultBatchBytes-1)) == nil
}
