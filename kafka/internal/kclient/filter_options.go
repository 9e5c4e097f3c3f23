package kclient

import (
	"context"
	"reflect"
	"runtime"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
)

// The user's options reach three places:
//
//  1. The client that fetches a Worker's input gets [InputOptions].
//  2. Fenced writes do not use kgo's producer, and apply what [ProducerOf] returns.
//  3. Every other client, such as that of the claims log, gets no option that is tuned to the user's records.
//
// No client gets kgo.AllowAutoTopicCreation. Merely describing a missing topic would create it with the brokers' defaults.

var (
	isAutoCreation = oneOf(kgo.AllowAutoTopicCreation())
	isWriteLimit   = oneOf(kgo.BrokerMaxWriteBytes(0))
	isReadLimit    = oneOf(kgo.BrokerMaxReadBytes(0))
	isBatchLimit   = oneOf(kgo.ProducerBatchMaxBytesFn(nil)) // kgo.ProducerBatchMaxBytes returns it too.
	isAboutMemory  = oneOf(kgo.WithPools(), kgo.MaxDecompressBatchBytes(0))
	// describesCluster matches the consumer and producer options that say what the brokers support, or where the process is.
	describesCluster = oneOf(
		kgo.ProducerBatchCompression(), kgo.WithCompressor(nil), kgo.WithDecompressor(nil),
		kgo.DisableFetchCRCValidation(), kgo.DisableFetchSessions(), kgo.Rack(""), kgo.BalanceRacks(),
	)
)

func isAboutRecords(opt kgo.Opt) bool {
	switch opt.(type) {
	case kgo.ConsumerOpt, kgo.GroupOpt, kgo.ProducerOpt:
		return true
	}
	return isWriteLimit(opt) || isReadLimit(opt) || isAboutMemory(opt)
}

// forOwnClient applies rule 3. It keeps a raised size limit, which a large output or state entry needs.
func forOwnClient(users []kgo.Opt) []kgo.Opt {
	return slices.DeleteFunc(slices.Clone(users), func(opt kgo.Opt) bool {
		if isWriteLimit(opt) || isReadLimit(opt) {
			return lowersWriteLimit(opt) || lowersReadLimit(opt)
		}
		return isAutoCreation(opt) || isAboutRecords(opt) && !describesCluster(opt)
	})
}

// InputOptions applies rule 1. With kgo.KeepRetryableFetchErrors, a new leader that does not know a topic's id yet would make the
// topic look recreated.
func InputOptions(users []kgo.Opt) []kgo.Opt {
	return slices.DeleteFunc(slices.Clone(users), oneOf(kgo.AllowAutoTopicCreation(), kgo.KeepRetryableFetchErrors()))
}

// SettingsOf returns a closed client, whose OptValue has the user's consumer and producer options, pools and size limits.
func SettingsOf(users []kgo.Opt) (*kgo.Client, error) {
	opts := slices.DeleteFunc(slices.Clone(users), func(opt kgo.Opt) bool { return !isAboutRecords(opt) })
	cl, err := kgo.NewClient(append(opts, offline...)...)
	if err != nil {
		return nil, refusalOfKgo(err)
	}
	cl.Close()
	return cl, nil
}

// ConnectionOptions returns opts without those that belong to one client. Hooks do, because some register metrics when
// their client starts and remove them when it closes. Size limits do, because kgo compares them with that client's
// fetch and batch sizes.
func ConnectionOptions(opts []kgo.Opt) []kgo.Opt {
	isPrivate := oneOf(kgo.WithContext(context.Background()), kgo.WithHooks())
	return slices.DeleteFunc(slices.Clone(opts), func(opt kgo.Opt) bool { return isAboutRecords(opt) || isPrivate(opt) })
}

// oneOf returns a function that matches the given options, whatever their arguments are.
func oneOf(samples ...kgo.Opt) func(kgo.Opt) bool {
	sources := map[source]bool{}
	for _, sample := range samples {
		sources[sourceOf(sample)] = true
	}
	delete(sources, source{})
	return func(opt kgo.Opt) bool { return sources[sourceOf(opt)] }
}

type source struct {
	file string
	line int
}

// sourceOf returns where the function inside an option is defined. The function's address does not identify the option,
// because the compiler copies the function into each caller.
func sourceOf(opt kgo.Opt) (s source) {
	v := reflect.ValueOf(opt)
	if v.Kind() != reflect.Struct || v.NumField() != 1 || v.Field(0).Kind() != reflect.Func {
		return s
	}
	if f := runtime.FuncForPC(v.Field(0).Pointer()); f != nil {
		s.file, s.line = f.FileLine(f.Entry())
	}
	return s
}
