// Package acl finds out which permissions a client lacks, without using them.
package acl

import (
	"cmp"
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A Permission is one operation on one resource.
type Permission struct {
	kind      kmsg.ACLResourceType
	operation kmsg.ACLOperation
	name      string
}

// ReadTopic and the functions below it return the permissions that Denied can check.
func ReadTopic(topic string) Permission {
	return Permission{kmsg.ACLResourceTypeTopic, kmsg.ACLOperationRead, topic}
}

func WriteTopic(topic string) Permission {
	return Permission{kmsg.ACLResourceTypeTopic, kmsg.ACLOperationWrite, topic}
}

func ReadGroup(group string) Permission {
	return Permission{kmsg.ACLResourceTypeGroup, kmsg.ACLOperationRead, group}
}

func WriteTransactionalID(id string) Permission {
	return Permission{kmsg.ACLResourceTypeTransactionalId, kmsg.ACLOperationWrite, id}
}

// Refusal returns the error with which brokers deny the permission.
func (p Permission) Refusal() error {
	switch p.kind {
	case kmsg.ACLResourceTypeGroup:
		return kerr.GroupAuthorizationFailed
	case kmsg.ACLResourceTypeTransactionalId:
		return kerr.TransactionalIDAuthorizationFailed
	}
	return kerr.TopicAuthorizationFailed
}

// Denied returns the wanted permissions that the brokers deny. After an error, such as a timeout, more may be denied.
func Denied(ctx context.Context, cl *kgo.Client, wanted []Permission) (denied []Permission, _ error) {
	metadata, err := describeTopics(wanted).RequestWith(ctx, cl)
	if err != nil || len(metadata.Brokers) == 0 {
		return nil, err
	}
	// Any broker will do, because it checks the ACLs before it checks that it is the coordinator. A retry may get another one.
	chosen := metadata.Brokers[rand.N(len(metadata.Brokers))]
	broker := &requestor{broker: cl.Broker(int(chosen.NodeID))}
	restricted := slices.ContainsFunc(metadata.Topics, isRestricted) || hasAuthorizer(ctx, broker)
	if !restricted {
		return nil, ctx.Err() // A service that does not implement DescribeAcls needs no retry.
	}
	for _, p := range wanted {
		if p.deniedIn(metadata) || p.deniedBy(ctx, broker) {
			denied = append(denied, p)
		}
	}
	return denied, broker.err
}

// Readable returns the topics whose metadata does not deny Read. It returns none if the request fails.
func Readable(ctx context.Context, cl *kgo.Client, topics []string) []string {
	if len(topics) == 0 {
		return nil
	}
	var wanted []Permission
	for _, topic := range topics {
		wanted = append(wanted, ReadTopic(topic))
	}
	metadata, err := describeTopics(wanted).RequestWith(ctx, cl)
	if err != nil {
		return nil
	}
	var readable []string
	for _, t := range metadata.Topics {
		if t.Topic != nil && !denies(t, kmsg.ACLOperationRead) {
			readable = append(readable, *t.Topic)
		}
	}
	return readable
}

// requestor remembers that a request got no response.
type requestor struct {
	broker *kgo.Broker
	err    error
}

func (r *requestor) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	resp, err := r.broker.Request(ctx, req)
	r.err = cmp.Or(r.err, err)
	return resp, err
}

func describeTopics(wanted []Permission) *kmsg.MetadataRequest {
	req := kmsg.NewPtrMetadataRequest()
	req.IncludeTopicAuthorizedOperations = true
	req.Topics = []kmsg.MetadataRequestTopic{} // Nil would mean all topics.
	seen := map[string]bool{}
	for _, p := range wanted {
		if p.kind == kmsg.ACLResourceTypeTopic && !seen[p.name] {
			seen[p.name] = true
			req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &p.name})
		}
	}
	return req
}

// denies reports whether a topic's metadata shows that an operation is denied. A broker that has described the topic must
// list Describe. If it does not, then it does not report operations.
func denies(t kmsg.MetadataResponseTopic, operation kmsg.ACLOperation) bool {
	if t.ErrorCode != 0 {
		return t.ErrorCode == kerr.TopicAuthorizationFailed.Code
	}
	lists := func(operation kmsg.ACLOperation) bool { return t.AuthorizedOperations&(1<<operation) != 0 }
	return lists(kmsg.ACLOperationDescribe) && !lists(operation)
}

func isRestricted(t kmsg.MetadataResponseTopic) bool {
	return denies(t, kmsg.ACLOperationRead) || denies(t, kmsg.ACLOperationWrite) || denies(t, kmsg.ACLOperationDelete)
}

// hasAuthorizer is for a client that may do everything to its topics. It is false for a cluster without ACLs.
func hasAuthorizer(ctx context.Context, broker kmsg.Requestor) bool {
	req := kmsg.NewPtrDescribeACLsRequest()
	req.ResourceType = kmsg.ACLResourceTypeCluster
	req.ResourcePatternType = kmsg.ACLResourcePatternTypeAny
	req.Operation = kmsg.ACLOperationAny
	req.PermissionType = kmsg.ACLPermissionTypeAny
	resp, err := req.RequestWith(ctx, broker)
	return err == nil && (resp.ErrorCode == kerr.ClusterAuthorizationFailed.Code || len(resp.Resources) > 0)
}

func (p Permission) deniedIn(metadata *kmsg.MetadataResponse) bool {
	return p.kind == kmsg.ACLResourceTypeTopic && slices.ContainsFunc(metadata.Topics, func(t kmsg.MetadataResponseTopic) bool {
		return t.Topic != nil && *t.Topic == p.name && denies(t, p.operation)
	})
}

// deniedBy sends a request that needs the permission and can have no effect, because it names no real member or producer.
// No response lists the operations on a transactional id, and DescribeGroups may list none for a group that does not exist yet.
func (p Permission) deniedBy(ctx context.Context, broker kmsg.Requestor) bool {
	var req kmsg.Request
	switch p.kind {
	case kmsg.ACLResourceTypeGroup:
		req = &kmsg.HeartbeatRequest{Group: p.name, MemberID: "tenure-acl-check", Generation: -1}
	case kmsg.ACLResourceTypeTransactionalId:
		req = &kmsg.EndTxnRequest{TransactionalID: p.name, ProducerID: math.MaxInt64}
	default:
		return false
	}
	var code int16
	switch resp, _ := broker.Request(ctx, req); resp := resp.(type) {
	case *kmsg.HeartbeatResponse:
		code = resp.ErrorCode
	case *kmsg.EndTxnResponse:
		code = resp.ErrorCode
	}
	return errors.Is(kerr.ErrorForCode(code), p.Refusal())
}
