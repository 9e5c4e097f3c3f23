package kafka

import (
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/kafka/internal/kclient"
)

// ConnectionOptions returns those of opts that say how to reach the brokers, such as seeds, TLS and SASL. Use it to start from
// the options of another client, which [kgo.Client.Opts] returns. It leaves out what belongs to that client: its consumer,
// group and producer options, its size limits, pools, context and hooks.
//
// Tenure opens its own connections. Give it a Config.Group that the client does not use.
func ConnectionOptions(opts []kgo.Opt) []kgo.Opt { return kclient.ConnectionOptions(opts) }
