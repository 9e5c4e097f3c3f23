package kafka

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tenure-go/tenure/ownership"
)

// meaning is what an error code says about a transaction, in whatever answer it comes.
type meaning uint8

const (
	fine       meaning = iota
	transient          // the same request again, perhaps elsewhere
	fenced             // the producer's epoch is not the current one
	outOfGroup         // the member is not in the group
	regrouped          // the generation is not the current one
	abortable          // the transaction must be aborted; the same writes can be sent again
	refused            // the same write would be refused again
)

// code is one of the brokers' error codes, with what to do for people.
type code struct {
	meaning meaning
	remedy  string
}

const (
	remedyWait    = "it passes by itself; look at the brokers if it goes on"
	remedyAnew    = "write again"
	remedyStrange = "brokers do not answer that to a producer: look at their logs, and at what is between them and this process"
)

// codes is the one place that gives error codes a meaning. What is not here, and
// codes of newer brokers, are refused as strange: no outcome is guessed from them.
var codes = map[*kerr.Error]code{
	kerr.LeaderNotAvailable:           {transient, remedyWait},
	kerr.NotLeaderForPartition:        {transient, remedyWait},
	kerr.UnknownTopicOrPartition:      {transient, "create the topic, or add the partition"},
	kerr.UnknownTopicID:               {transient, "the topic was deleted, or created anew"},
	kerr.InconsistentTopicID:          {transient, "the topic was deleted, or created anew"},
	kerr.FencedLeaderEpoch:            {transient, remedyWait},
	kerr.UnknownLeaderEpoch:           {transient, remedyWait},
	kerr.OffsetNotAvailable:           {transient, remedyWait},
	kerr.PreferredLeaderNotAvailable:  {transient, remedyWait},
	kerr.EligibleLeadersNotAvailable:  {transient, remedyWait},
	kerr.ReplicaNotAvailable:          {transient, remedyWait},
	kerr.BrokerNotAvailable:           {transient, remedyWait},
	kerr.ListenerNotFound:             {transient, "give every broker the listener that this process uses"},
	kerr.RequestTimedOut:              {transient, remedyWait},
	kerr.NetworkException:             {transient, remedyWait},
	kerr.CoordinatorLoadInProgress:    {transient, remedyWait},
	kerr.CoordinatorNotAvailable:      {transient, remedyWait},
	kerr.NotCoordinator:               {transient, remedyWait},
	kerr.NotController:                {transient, remedyWait},
	kerr.NotEnoughReplicas:            {transient, "bring the replicas back that are not in sync"},
	kerr.NotEnoughReplicasAfterAppend: {transient, "bring the replicas back that are not in sync"},
	kerr.KafkaStorageError:            {transient, "look at the broker's disk"},
	kerr.ConcurrentTransactions:       {transient, remedyWait},
	kerr.UnstableOffsetCommit:         {transient, remedyWait},
	kerr.ThrottlingQuotaExceeded:      {transient, "raise the quota, or write less"},
	kerr.ReassignmentInProgress:       {transient, remedyWait},
	kerr.OperationNotAttempted:        {transient, remedyWait},
	kerr.RebootstrapRequired:          {transient, remedyWait},
	kerr.CorruptMessage:               {transient, "records of a compacted topic need keys; otherwise something between here and the broker damages data"},

	kerr.InvalidProducerEpoch:         {fenced, "take over again, if the tenure is held"},
	kerr.ProducerFenced:               {fenced, "take over again, if the tenure is held"},
	kerr.InvalidProducerIDMapping:     {fenced, "the transactional id was taken over, or has expired: take over again, if the tenure is held"},
	kerr.TransactionalIDNotFound:      {fenced, "the transactional id has expired: take over again, if the tenure is held"},
	kerr.TransactionCoordinatorFenced: {transient, remedyWait},

	kerr.UnknownMemberID:   {outOfGroup, "stop: the group has put this process out"},
	kerr.FencedInstanceID:  {outOfGroup, "stop: the group has put this process out"},
	kerr.GroupIDNotFound:   {outOfGroup, "stop: the group was deleted"},
	kerr.FencedMemberEpoch: {outOfGroup, "stop: the group has put this process out"},

	kerr.IllegalGeneration:   {regrouped, remedyAnew},
	kerr.RebalanceInProgress: {regrouped, remedyAnew},
	kerr.StaleMemberEpoch:    {regrouped, remedyAnew},

	kerr.TransactionAbortable:     {abortable, remedyAnew},
	kerr.OutOfOrderSequenceNumber: {abortable, remedyAnew + "; if it goes on, the log has lost records"},
	kerr.DuplicateSequenceNumber:  {abortable, remedyAnew},
	kerr.UnknownProducerID:        {abortable, remedyAnew},
	kerr.InvalidTxnState:          {abortable, remedyAnew},

	kerr.MessageTooLarge:                    {refused, "write smaller records, or raise max.message.bytes of the topic; FenceConfig.MaxBatchBytes bounds what is sent at once"},
	kerr.RecordListTooLarge:                 {refused, "lower FenceConfig.MaxBatchBytes below segment.bytes of the topic"},
	kerr.InvalidRecord:                      {refused, "give records of a compacted topic keys, and all of them timestamps near the present"},
	kerr.InvalidTimestamp:                   {refused, "give the records timestamps near the present"},
	kerr.InvalidTopicException:              {refused, "use another topic: this one's name is not valid, or it is one of the brokers' own"},
	kerr.InvalidRequiredAcks:                {refused, remedyStrange},
	kerr.UnsupportedForMessageFormat:        {refused, "raise the topic's message format: transactions need 0.11"},
	kerr.UnsupportedCompressionType:         {refused, "use another FenceConfig.Compression"},
	kerr.PolicyViolation:                    {refused, "change the brokers' policy, or what is written"},
	kerr.OffsetMetadataTooLarge:             {refused, "raise the brokers' offset.metadata.max.bytes"},
	kerr.InvalidCommitOffsetSize:            {refused, "raise the brokers' offset.metadata.max.bytes"},
	kerr.InvalidTransactionTimeout:          {refused, "lower FenceConfig.TransactionTimeout, or raise the brokers' transaction.max.timeout.ms"},
	kerr.TopicAuthorizationFailed:           {refused, "permit the user to write and describe the topic, and to read it where outcomes are to be read back"},
	kerr.GroupAuthorizationFailed:           {refused, "permit the user to read the group"},
	kerr.ClusterAuthorizationFailed:         {refused, "permit the user to write idempotently in the cluster"},
	kerr.TransactionalIDAuthorizationFailed: {refused, "permit the user to write and describe transactional ids that begin with the group's name and a slash"},
	kerr.SaslAuthenticationFailed:           {refused, "check user and password"},
	kerr.UnsupportedSaslMechanism:           {refused, "use a mechanism that the brokers have"},
	kerr.IllegalSaslState:                   {refused, "check the settings of the login"},
	kerr.SecurityDisabled:                   {refused, "check the settings of the login"},
	kerr.UnsupportedVersion:                 {refused, "the brokers are too old: transactions under a fence need 2.5"},
	kerr.InvalidRequest:                     {refused, "the broker does not understand the request: look at its log"},
	kerr.InvalidGroupID:                     {refused, "use another Config.Group"},
}

// meaningOf says what a broker's error means.
func meaningOf(err *kerr.Error) code {
	if c, ok := codes[err]; ok {
		return c
	}
	return code{refused, remedyStrange}
}

// unforeseen reports whether err is a broker's answer that codes does not have. Whatever was
// asked for may have been done before it went wrong.
func unforeseen(err error) bool {
	var k *kerr.Error
	if !errors.As(err, &k) {
		return false
	}
	_, ok := codes[k]
	return !ok
}

// answerError is an answer that is not fine.
type answerError struct {
	op        string
	kerr      *kerr.Error
	topic     string // that it is about; "": none
	partition int32
	message   string // of the broker, if there is one
}

func (e *answerError) Error() string {
	about, more := "", ""
	if e.topic != "" {
		about = " " + slotName(e.topic, e.partition)
	}
	if e.message != "" {
		more = fmt.Sprintf(" (%.300s)", e.message)
	}
	return fmt.Sprintf("%s%s: %s%s; %s", e.op, about, e.kerr.Error(), more, meaningOf(e.kerr).remedy)
}

// Unwrap makes errors.Is with the errors of kerr work.
func (e *answerError) Unwrap() error { return e.kerr }

// Is matches ownership.ErrInvalid if the records or the configuration caused the error.
func (e *answerError) Is(target error) bool {
	switch e.kerr {
	case kerr.MessageTooLarge, kerr.RecordListTooLarge, kerr.InvalidRecord, kerr.InvalidTimestamp,
		kerr.InvalidTopicException, kerr.UnsupportedCompressionType, kerr.InvalidTransactionTimeout:
		return target == ownership.ErrInvalid
	}
	return false
}

// check turns an error code into an error, or nil.
func checkCode(op string, c int16) error {
	if c == 0 {
		return nil
	}
	return &answerError{op: op, kerr: kerr.TypedErrorForCode(c)}
}

// meaningOfError is that of an error of a request: an answer's, or transient where
// none came, for the reason of which the request may be sent again.
func meaningOfError(err error) meaning {
	var a *answerError
	var k *kerr.Error
	switch {
	case err == nil:
		return fine
	case errors.As(err, &a):
		return meaningOf(a.kerr).meaning
	case errors.As(err, &k): // kgo's own, of finding coordinator or leader
		return meaningOf(k).meaning
	}
	return transient
}

// unanswered reports whether err says that a request was sent, or may have been, and
// no answer came: it may yet have its effect, at any later time.
func unanswered(err error) bool {
	var a *answerError
	var k *kerr.Error
	return err != nil && !errors.As(err, &a) && !errors.As(err, &k)
}

// endOf returns why ctx ended.
func endOf(ctx context.Context) error { return context.Cause(ctx) }
