package kafkatest

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// MoveCoordinator gives a group or a transactional id another coordinator, and returns the former one.
func MoveCoordinator(c *kfake.Cluster, key string) (former int32) {
	former = c.CoordinatorFor(key)
	for c.CoordinatorFor(key) == former {
		c.RehashCoordinators()
	}
	return former
}

// MisleadLookup names a deposed broker in the first FindCoordinator for key at which ready is true.
func MisleadLookup(c *kfake.Cluster, key string, deposed int32, ready func() bool) {
	c.ControlKey(kmsg.FindCoordinator.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		if !ready() || !slices.Contains(r.(*kmsg.FindCoordinatorRequest).CoordinatorKeys, key) {
			return nil, nil, false
		}
		resp := r.ResponseKind().(*kmsg.FindCoordinatorResponse)
		resp.Coordinators = []kmsg.FindCoordinatorResponseCoordinator{{Key: key, NodeID: deposed}}
		return resp, nil, true
	})
}

// AllowLongTransactions gives every transactional id five minutes. Unlike a broker, kfake never raises the timeout of an id.
func AllowLongTransactions(c *kfake.Cluster) {
	c.ControlKey(kmsg.InitProducerID.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		r.(*kmsg.InitProducerIDRequest).TransactionTimeoutMillis = 300_000
		return nil, nil, false
	})
}
