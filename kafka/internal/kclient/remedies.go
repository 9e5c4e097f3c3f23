package kclient

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// WithMessage adds the text that a server sent with an error code. Only that text says which rule was broken.
func WithMessage(err error, message string) error {
	if err == nil || message == "" {
		return err
	}
	return fmt.Errorf("%w (%.500s)", err, message)
}

// CodeError returns the error for a code and its optional message, or nil.
func CodeError(code int16, message *string) error {
	return WithMessage(kerr.ErrorForCode(code), *cmp.Or(message, new(string)))
}

// WithACL is WithRemedy for a request that needs one ACL, such as "Read on topic orders".
func WithACL(err error, acl string) error {
	if errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.GroupAuthorizationFailed) || errors.Is(err, kerr.ClusterAuthorizationFailed) {
		return fmt.Errorf("%w; grant the ACL %s", err, acl)
	}
	return WithRemedy(err)
}

// RemedyNoCoordinator is for COORDINATOR_NOT_AVAILABLE, which lasts for ever if the brokers cannot create their internal topics.
const RemedyNoCoordinator = "if this persists, check the brokers, and that there are as many as offsets.topic.replication.factor " +
	"and transaction.state.log.replication.factor"

// WithRemedy adds advice to errors of authentication, authorization, compatibility and configuration.
func WithRemedy(err error) error {
	switch {
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return fmt.Errorf("%w; grant the ACLs Read, Write, Describe and DescribeConfigs on the topic, and Create to create it", err)
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		return fmt.Errorf("%w; to produce, grant the ACL Write on the topic, and IdempotentWrite on the cluster before Kafka 3.0; "+
			"to check the brokers, grant DescribeConfigs on the cluster", err)
	case errors.Is(err, kerr.GroupAuthorizationFailed):
		return fmt.Errorf("%w; grant the ACL Read on the group", err)
	case errors.Is(err, kerr.CoordinatorNotAvailable):
		return fmt.Errorf("%w; %s", err, RemedyNoCoordinator)
	case errors.Is(err, kerr.GroupMaxSizeReached):
		return fmt.Errorf("%w; raise the brokers' group.max.size, or run fewer members", err)
	case refusalRemedy(err) != "":
		return fmt.Errorf("%w; %s", err, refusalRemedy(err))
	case errors.Is(err, kerr.UnsupportedVersion):
		return fmt.Errorf("%w; the brokers are too old", err)
	}
	return err
}

// FirstShardError returns the first broker's error if err lists several, or else err.
func FirstShardError(err error) error {
	if shards, ok := errors.AsType[*kadm.ShardErrors](err); ok && len(shards.Errs) > 0 {
		return shards.Errs[0].Err
	}
	return err
}
