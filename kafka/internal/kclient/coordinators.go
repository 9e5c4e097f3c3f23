package kclient

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// CoordinatorType says what a coordinator is responsible for.
type CoordinatorType int8

// The values of FindCoordinator.
const (
	GroupCoordinator       CoordinatorType = 0
	TransactionCoordinator CoordinatorType = 1
)

// maxCoordinators bounds the cache. A key that was dropped costs one FindCoordinator.
const maxCoordinators = 2048

// Coordinators sends requests to the coordinators of short-lived groups or transactional ids. kgo 1.22.3 can do that
// too, but it never drops a key from its cache. Coordinators is safe for concurrent use.
type Coordinators struct {
	cl   *kgo.Client
	kind CoordinatorType

	mu    sync.Mutex
	nodes map[string]int32
}

// NewCoordinators returns an empty cache.
func NewCoordinators(cl *kgo.Client, kind CoordinatorType) *Coordinators {
	return &Coordinators{cl: cl, kind: kind, nodes: map[string]int32{}}
}

// Find returns the node id of a key's coordinator.
func (c *Coordinators) Find(ctx context.Context, key string) (int32, error) {
	c.mu.Lock()
	node, cached := c.nodes[key]
	c.mu.Unlock()
	if cached {
		return node, nil
	}
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.CoordinatorType = int8(c.kind)
	req.CoordinatorKey = key
	resp, err := req.RequestWith(ctx, c.cl)
	if err == nil {
		err = CodeError(resp.ErrorCode, resp.ErrorMessage)
	}
	if err != nil {
		return 0, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for other := range c.nodes {
		if len(c.nodes) < maxCoordinators {
			break
		}
		delete(c.nodes, other)
	}
	c.nodes[key] = resp.NodeID
	return resp.NodeID, nil
}

// Forget drops keys from the cache.
func (c *Coordinators) Forget(keys ...string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, key := range keys {
		delete(c.nodes, key)
	}
}

// Of returns a Requestor for keys that have one coordinator. It sends each request once. If the broker does not answer
// or is not the coordinator, the next request looks the coordinator up again.
func (c *Coordinators) Of(keys ...string) kmsg.Requestor { return coordinator{c, keys} }

type coordinator struct {
	cache *Coordinators
	keys  []string
}

func (c coordinator) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	resp, _, err := c.cache.Send(ctx, req, c.keys...)
	return resp, err
}

// Send is a request to [Coordinators.Of] that also returns the broker's id.
func (c *Coordinators) Send(ctx context.Context, req kmsg.Request, keys ...string) (kmsg.Response, int32, error) {
	node, err := c.Find(ctx, keys[0])
	if err != nil {
		return nil, -1, err
	}
	resp, err := c.cl.Broker(int(node)).Request(ctx, req)
	if err != nil || slices.ContainsFunc(errorCodes(resp), isStaleCoordinator) {
		c.Forget(keys...)
	}
	return resp, node, err
}

func isStaleCoordinator(code int16) bool {
	err := kerr.ErrorForCode(code)
	return errors.Is(err, kerr.NotCoordinator) || errors.Is(err, kerr.CoordinatorNotAvailable)
}

// errorCodes returns the error codes in a coordinator's response.
func errorCodes(response kmsg.Response) (codes []int16) {
	switch resp := response.(type) {
	case *kmsg.InitProducerIDResponse:
		codes = append(codes, resp.ErrorCode)
	case *kmsg.AddOffsetsToTxnResponse:
		codes = append(codes, resp.ErrorCode)
	case *kmsg.EndTxnResponse:
		codes = append(codes, resp.ErrorCode)
	case *kmsg.OffsetDeleteResponse:
		codes = append(codes, resp.ErrorCode)
	case *kmsg.AddPartitionsToTxnResponse:
		for _, topic := range resp.Topics {
			for _, partition := range topic.Partitions {
				codes = append(codes, partition.ErrorCode)
			}
		}
	case *kmsg.OffsetCommitResponse:
		for _, topic := range resp.Topics {
			for _, partition := range topic.Partitions {
				codes = append(codes, partition.ErrorCode)
			}
		}
	case *kmsg.DescribeGroupsResponse:
		for _, group := range resp.Groups {
			codes = append(codes, group.ErrorCode)
		}
	case *kmsg.DeleteGroupsResponse:
		for _, group := range resp.Groups {
			codes = append(codes, group.ErrorCode)
		}
	}
	return codes
}
