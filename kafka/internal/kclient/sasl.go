package kclient

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
)

// NewSharing creates a kgo client whose Close does not close the user's SASL mechanisms. kgo normally closes each
// sasl.ClosingMechanism, such as Kerberos, which would break the other clients that were built from the same options.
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
