package kclient

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
)

// NewSharing is kgo.NewClient for a client that shares the user's options with other clients. kgo closes a
// sasl.ClosingMechanism, such as a Kerberos login, with the first client that closes. This client leaves it open.
func NewSharing(opts ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append(slices.Clip(opts), kgo.WithHooks(keepMechanismsOpen{}))...)
}

type keepMechanismsOpen struct{}

// OnNewClient changes the client's own slice before the client uses it. An option can only add mechanisms.
func (keepMechanismsOpen) OnNewClient(cl *kgo.Client) {
	mechanisms, _ := cl.OptValue(kgo.SASL).([]sasl.Mechanism)
	for i, m := range mechanisms {
		mechanisms[i] = withoutClose{m}
	}
}

type withoutClose struct{ sasl.Mechanism }
