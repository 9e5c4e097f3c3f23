package txnclient

import (
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

// unexpectedCodes are the codes that no broker answers to a request of a transaction, by what
// the protocol says of each. Whatever is added to it must be put here, or in codes.
var unexpectedCodes = []*kerr.Error{
	kerr.UnknownServerError, kerr.OffsetOutOfRange, kerr.InvalidFetchSize, kerr.StaleControllerEpoch, kerr.InconsistentGroupProtocol,
	kerr.InvalidSessionTimeout, kerr.TopicAlreadyExists, kerr.InvalidPartitions, kerr.InvalidReplicationFactor, kerr.InvalidReplicaAssignment,
	kerr.InvalidConfig, kerr.LogDirNotFound, kerr.DelegationTokenAuthDisabled, kerr.DelegationTokenNotFound, kerr.DelegationTokenOwnerMismatch,
	kerr.DelegationTokenRequestNotAllowed, kerr.DelegationTokenAuthorizationFailed, kerr.DelegationTokenExpired, kerr.InvalidPrincipalType,
	kerr.NonEmptyGroup, kerr.FetchSessionIDNotFound, kerr.InvalidFetchSessionEpoch, kerr.TopicDeletionDisabled, kerr.StaleBrokerEpoch,
	kerr.MemberIDRequired, kerr.GroupMaxSizeReached, kerr.ElectionNotNeeded, kerr.NoReassignmentInProgress, kerr.GroupSubscribedToTopic,
	kerr.ResourceNotFound, kerr.DuplicateResource, kerr.UnacceptableCredential, kerr.InconsistentVoterSet, kerr.InvalidUpdateVersion,
	kerr.FeatureUpdateFailed, kerr.PrincipalDeserializationFailure, kerr.SnapshotNotFound, kerr.PositionOutOfRange, kerr.DuplicateBrokerRegistration,
	kerr.BrokerIDNotRegistered, kerr.InconsistentClusterID, kerr.FetchSessionTopicIDError, kerr.IneligibleReplica, kerr.NewLeaderElected,
	kerr.OffsetMovedToTieredStorage, kerr.UnreleasedInstanceID, kerr.UnsupportedAssignor, kerr.MismatchedEndpointType, kerr.UnsupportedEndpointType,
	kerr.UnknownControllerID, kerr.UnknownSubscriptionID, kerr.TelemetryTooLarge, kerr.InvalidRegistration, kerr.InvalidRecordState,
	kerr.ShareSessionNotFound, kerr.InvalidShareSessionEpoch, kerr.FencedStateEpoch, kerr.InvalidVoterKey, kerr.DuplicateVoter, kerr.VoterNotFound,
	kerr.InvalidRegularExpression, kerr.StreamsInvalidTopology, kerr.StreamsInvalidTopologyEpoch, kerr.StreamsTopologyFenced,
	kerr.ShareSessionLimitReached, kerr.GroupDeletionFailed, kerr.StreamsTopologyDescriptionUpdateFailed, kerr.ControllerIDNotRegistered,
}

// Every code has its meaning, or is known to mean nothing here; each says what to do.
func TestEveryCodeIsMapped(t *testing.T) {
	seen := map[*kerr.Error]bool{}
	for _, e := range unexpectedCodes {
		if _, ok := codes[e]; ok || seen[e] {
			t.Errorf("%s is here twice", e.Message)
		}
		seen[e] = true
		if NotExecuted(CodeError("EndTxn", e.Code)) {
			t.Errorf("%s: that nothing was done is a guess", e.Message)
		}
	}
	for n := int16(-1); n < 1000; n++ {
		e := kerr.TypedErrorForCode(n)
		if e == nil || e.Code != n {
			continue
		}
		if _, ok := codes[e]; !ok && !seen[e] {
			t.Errorf("%s is not mapped", e.Message)
		}
		err := CodeError("Op", e.Code)
		if !errors.Is(err, e) || !strings.HasSuffix(err.Error(), lookup(e).remedy) || lookup(e).remedy == "" {
			t.Errorf("%s: %v", e.Message, err)
		}
	}
	if CodeError("Op", 0) != nil || Classify(CodeError("Op", 32000)) != Rejected {
		t.Error("no error, or a code of the future")
	}
}
