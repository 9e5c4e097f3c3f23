package kclient

import (
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/retry"
)

// OutageOptions returns the options of a client that must survive a broker outage. kgo treats a refused connection, a
// failed DNS lookup, an immediate EOF or a rejected login or certificate as misconfiguration and joins its group again.
// The startup check has already connected with the same options, so these options make kgo retry.
func OutageOptions() []kgo.Opt {
	return []kgo.Opt{retryAllOption{kgo.AlwaysRetryEOF()}, QuickRetries()}
}

// QuickRetries returns the option for a client that must notice the end of an outage at once. kgo's backoff grows to 5 s.
func QuickRetries() kgo.Opt {
	return kgo.RetryBackoffFn(func(int) time.Duration { return retry.Jitter(250 * time.Millisecond) })
}

// retryAllOption also makes the client's dialer report each failure as temporary.
type retryAllOption struct{ kgo.Opt }

// FrequentMetadata returns the option with which a group's leader notices added partitions. With kgo's default, that would take
// five minutes. The user's own kgo.MetadataMaxAge stays.
func FrequentMetadata(users []kgo.Opt) (kgo.Opt, error) {
	probe, err := SettingsOf(users)
	if err != nil {
		return nil, err
	}
	age := probe.OptValue(kgo.MetadataMaxAge).(time.Duration)
	if age == 5*time.Minute {
		age = max(10*time.Second, probe.OptValue(kgo.MetadataMinAge).(time.Duration))
	}
	return kgo.MetadataMaxAge(age), nil
}

// temporaryError makes kgo retry an error. It has no Unwrap, because kgo would classify the cause.
type temporaryError struct{ error }

func (temporaryError) Temporary() bool { return true }
