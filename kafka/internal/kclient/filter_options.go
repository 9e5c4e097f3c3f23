package kclient

import (
	"context"
	"reflect"
	"runtime"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
)

// withoutAutoCreation returns opts without kgo.AllowAutoTopicCreation. With that option, merely describing a missing claims
// or slots topic would create it with the brokers' defaults, which are wrong for it. No later option can undo it.
func withoutAutoCreation(opts []kgo.Opt) []kgo.Opt {
	autoCreation := sourceOf(kgo.AllowAutoTopicCreation())
	return slices.DeleteFunc(slices.Clone(opts), func(opt kgo.Opt) bool {
		return autoCreation != source{} && sourceOf(opt) == autoCreation
	})
}

// ConnectionOptions returns opts without those that belong to one client. Hooks do, because some register metrics when
// their client starts and remove them when it closes. Size limits do, because kgo compares them with that client's
// fetch and batch sizes.
func ConnectionOptions(opts []kgo.Opt) []kgo.Opt {
	private := []source{
		sourceOf(kgo.WithContext(context.Background())), sourceOf(kgo.WithHooks()), sourceOf(kgo.WithPools()),
		sourceOf(kgo.BrokerMaxReadBytes(0)), sourceOf(kgo.BrokerMaxWriteBytes(0)), sourceOf(kgo.MaxDecompressBatchBytes(0)),
	}
	return slices.DeleteFunc(slices.Clone(opts), func(opt kgo.Opt) bool {
		switch opt.(type) {
		case kgo.ConsumerOpt, kgo.GroupOpt, kgo.ProducerOpt:
			return true
		}
		return sourceOf(opt) != source{} && slices.Contains(private, sourceOf(opt))
	})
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
