// Package kclient builds franz-go clients from a user's options and rejects the options that are unsafe.
package kclient

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/ownership"
)

// New creates a client from the user's options and ours, which take precedence. It gives up on an
// unresponsive broker after timeout, before that can cost a tenure. The user may override the dial
// timeout.
func New(timeout time.Duration, users []kgo.Opt, ours ...kgo.Opt) (*kgo.Client, error) {
	timeout = max(timeout, 100*time.Millisecond) // kgo's minimum.
	// Hooks are added to the user's; other options replace theirs.
	ours = append([]kgo.Opt{kgo.RequestTimeoutOverhead(timeout), Recovery(timeout, users)}, ours...)
	cl, err := NewSharing(slices.Concat([]kgo.Opt{kgo.DialTimeout(timeout)}, forOwnClient(users)), ours...)
	if err != nil {
		return nil, ownership.Invalid("opts", "refused by kgo", "must be valid kgo options", err.Error())
	}
	return cl, nil
}

// NewSharing creates a client that shares the user's hooks and SASL mechanisms with other clients.
func NewSharing(users []kgo.Opt, ours ...kgo.Opt) (*kgo.Client, error) {
	progress, err := progressOptions(users)
	if err != nil {
		return nil, err
	}
	ours = slices.Concat(progress, pipeOptions(users), ours)
	return kgo.NewClient(append(withPlugins(users, ours), kgo.WithHooks(wrapMechanisms{connectedBrokersIn(users)}))...)
}
