package models

import "testing"

func TestSession(t *testing.T) {
	const (
		noFault  = "TICKS=3 RENEWALS=1 FAULTS=0 FORCE=0"
		oneFault = "TICKS=3 RENEWALS=1 FAULTS=1 FORCE=0"
		forced   = "TICKS=3 RENEWALS=1 FAULTS=0 FORCE=1"
	)
	renewed := []string{"HeldAfterUnknownRenewal", "RenewedByLateResponse", "TakeoverAfterRenewals"}
	check(t, "session", []scenario{
		{bounds: "TICKS=4 RENEWALS=2 FAULTS=1 FORCE=0", reaches: renewed},
		{bounds: "TICKS=4 RENEWALS=1 FAULTS=0 FORCE=1", reaches: []string{"TakeoverAfterForce"}},
		{bounds: "TICKS=6 RENEWALS=2 FAULTS=3 FORCE=0", reaches: renewed, large: true},
		{bounds: "TICKS=5 RENEWALS=2 FAULTS=1 FORCE=1", reaches: []string{"TakeoverAfterForce"}, large: true},

		{without: "SubtractSkew", violates: "OneHolder", bounds: noFault},
		{without: "SubtractGranularity", violates: "OneHolder", bounds: noFault},
		{without: "FreshSessionID", violates: "OneHolder", bounds: "TICKS=3 RENEWALS=0 FAULTS=2 FORCE=0"},
		{without: "OpenCountsFromSend", violates: "OneHolder", bounds: noFault},
		{without: "RenewalCountsFromSend", violates: "OneHolder", bounds: noFault},
		{without: "CountsFromFirstRequest", violates: "OneHolder", bounds: oneFault},
		{without: "RenewalChecksSeq", violates: "TrueVerdict", bounds: "TICKS=3 RENEWALS=2 FAULTS=1 FORCE=0"},
		{without: "RefusalResolvesNothing", violates: "TrueVerdict", bounds: oneFault},
		{without: "Certificate", violates: "OneHolder", bounds: noFault},
		{without: "CertificateChecksSeq", violates: "OneHolder", bounds: noFault},
		{without: "CertificateStopsRenewal", violates: "OneHolder", bounds: noFault},
		{without: "ForcedWait", violates: "OneHolder", bounds: forced},
		{without: "RevokeCertifies", violates: "TrueVerdict", bounds: forced},
		{without: "EndAfterWork", violates: "OneHolder", bounds: noFault},
	})
}

func TestClaim(t *testing.T) {
	const (
		small     = "PROCESSES=2 ATTEMPTS=2 FAULTS=1 DEATHS=1 NEIGHBOURS=0"
		twoClaims = "PROCESSES=2 ATTEMPTS=1 FAULTS=0 DEATHS=0 NEIGHBOURS=0"
	)
	goals := []string{"Takeover", "DeniedByMovedFence", "DeniedByPlainRead", "UndoneClaim"}
	afterLoss := []string{"HigherTokenAfterLoss", "OutdatedClaimGetsLowToken"}
	check(t, "claim", []scenario{
		{bounds: small + " LEAP=1 OLD_RELEASE=1", reaches: goals},
		{bounds: "PROCESSES=2 ATTEMPTS=1 FAULTS=1 DEATHS=1 NEIGHBOURS=1 LEAP=2", reaches: goals},
		{bounds: "PROCESSES=2 ATTEMPTS=1 FAULTS=1 DEATHS=0 NEIGHBOURS=0 LEAP=1 LOSS=1", reaches: afterLoss},
		{bounds: "PROCESSES=2 ATTEMPTS=2 FAULTS=1 DEATHS=1 NEIGHBOURS=1 LEAP=2", reaches: goals, large: true},
		{bounds: "PROCESSES=2 ATTEMPTS=2 FAULTS=2 DEATHS=1 NEIGHBOURS=0 LEAP=1 OLD_RELEASE=1", reaches: goals, large: true},
		{bounds: small + " LEAP=1 LOSS=1", reaches: afterLoss, large: true},
		{bounds: "PROCESSES=2 ATTEMPTS=3 FAULTS=2 DEATHS=1 NEIGHBOURS=1", reaches: goals, large: true},
		{bounds: "PROCESSES=3 ATTEMPTS=1 FAULTS=2 DEATHS=2 NEIGHBOURS=0", reaches: goals, large: true},

		{without: "ClaimChecksFence", violates: "TokensRise", bounds: twoClaims},
		{without: "ClaimChecksRow", violates: "OneHolder", bounds: twoClaims},
		{without: "FenceBeforeRows", violates: "TrueVerdict", bounds: small},
		{without: "ReadBackByAttempt", violates: "TrueVerdict", bounds: small},
		{without: "UnmovedFenceIsOpen", violates: "TrueVerdict", bounds: small},
		{without: "ResendSameAttempt", violates: "NoOrphan", bounds: small},
		{without: "MoveFence", violates: "TrueVerdict", bounds: small},
		{without: "DenyOnlyBeforeDeadline", violates: "TrueVerdict", bounds: small},
		{without: "RivalHasWon", violates: "TrueVerdict", bounds: small},
		{without: "UndoClaim", violates: "NoOrphan", bounds: small},
		{without: "UndoAllRows", violates: "NoOrphan", bounds: "PROCESSES=1 ATTEMPTS=1 FAULTS=2 DEATHS=0 NEIGHBOURS=0"},
		{without: "ReleaseChecksAttempt", violates: "TrueVerdict", bounds: small},
		{without: "ReleaseReadsBack", violates: "NoOrphan", bounds: small},
		{without: "ReleaseAfterWork", violates: "OneHolder", bounds: small},
		{without: "TokenAboveFence", violates: "TokensRise", bounds: twoClaims + " LEAP=1"},
		{without: "TokenFromTime", violates: "TokensSurviveLoss", bounds: twoClaims + " LEAP=1 LOSS=1"},
		{without: "TimeIsBounded", violates: "TokensSurviveLoss", bounds: twoClaims + " LEAP=1 LOSS=1"},
	})
}

func TestReads(t *testing.T) {
	goals := []string{"SawUnfinishedWrite", "SawTakeover"}
	afterExpiry := []string{"CompletedRenewal", "SawTakeover"}
	check(t, "reads", []scenario{
		{bounds: "ASKERS=1 EXPIRY=0", reaches: goals},
		{bounds: "ASKERS=1 EXPIRY=1", reaches: afterExpiry},
		{bounds: "ASKERS=2 EXPIRY=0", reaches: goals, large: true},
		{bounds: "ASKERS=2 EXPIRY=1", reaches: afterExpiry, large: true},

		{without: "QuorumRead", violates: "Linearizable", bounds: "ASKERS=1 EXPIRY=0"},
		{without: "BlockingRepair", violates: "Linearizable", bounds: "ASKERS=1 EXPIRY=0"},
		{without: "ConfirmExpiry", violates: "Linearizable", bounds: "ASKERS=1 EXPIRY=1"},
	})
}

func TestFence(t *testing.T) {
	const (
		twoTokens = "TOKENS=12 WRITES=1 FAULTS=1 CONTENT=Operation"
		sameToken = "TOKENS=11 WRITES=1 FAULTS=1 CONTENT=Conditional"
	)
	goals := []string{"Cancelled", "SameTokenAgain", "AcceptedByOperation"}
	rivals := []string{"TookOverAgain", "EndedByRefusal", "EndedByTakeOver"}
	check(t, "fence", []scenario{
		{bounds: "TOKENS=12 WRITES=2 FAULTS=2 CONTENT=Operation", reaches: append(goals, "AcceptedAfterTakeOver")},
		{bounds: "TOKENS=11 WRITES=1 FAULTS=2 CONTENT=Conditional", reaches: []string{"Cancelled", "SameTokenAgain"}},
		{bounds: "TOKENS=11 WRITES=2 FAULTS=1 CONTENT=Plain RETAKES=1", reaches: rivals},
		{bounds: "TOKENS=12 WRITES=1 FAULTS=1 CONTENT=Plain RETAKES=1", reaches: []string{"TookOverAgain"}},
		{bounds: "TOKENS=11 WRITES=2 FAULTS=2 CONTENT=Plain RETAKES=2", reaches: rivals, large: true},
		{bounds: "TOKENS=122 WRITES=2 FAULTS=1 CONTENT=Plain RETAKES=1", reaches: rivals, large: true},
		{bounds: "TOKENS=112 WRITES=2 FAULTS=2 CONTENT=Operation", reaches: goals, large: true},
		{bounds: "TOKENS=122 WRITES=1 FAULTS=3 CONTENT=Operation", reaches: goals, large: true},
		{bounds: "TOKENS=12 WRITES=2 FAULTS=4 CONTENT=Conditional", reaches: []string{"Cancelled"}, large: true},

		{without: "WriteChecksToken", violates: "NoOlderWrite", bounds: "TOKENS=12 WRITES=1 FAULTS=0 CONTENT=Plain"},
		{without: "WriteChecksSequence", violates: "TrueVerdict", bounds: sameToken},
		{without: "TakeOverOnlyRaises", violates: "TokensRise", bounds: twoTokens},
		{without: "KeepSequence", violates: "TrueVerdict", bounds: twoTokens},
		{without: "OperationOnce", violates: "AppliesOnce", bounds: twoTokens},
		{without: "ExcludeSameToken", violates: "NoOlderWrite", bounds: sameToken},
		{without: "UnknownTakeOver", violates: "TrueVerdict", bounds: twoTokens},
		{without: "UnseenIsUndecided", violates: "TrueVerdict", bounds: twoTokens},
		{without: "OverwrittenIsUnknown", violates: "TrueVerdict", bounds: twoTokens},
		{without: "ResendSameBatch", violates: "TrueVerdict", bounds: twoTokens},
		{without: "CancelBySequence", violates: "TrueVerdict", bounds: twoTokens},
		{without: "CancelRefusedResend", violates: "TrueVerdict", bounds: sameToken},
		{without: "NoSecondTakeover", violates: "NoTurns", bounds: "TOKENS=11 WRITES=2 FAULTS=0 CONTENT=Plain RETAKES=1"},
	})
}

func TestJournal(t *testing.T) {
	const (
		inPaxos = "OWNERS=2 ENTRIES=2 FAULTS=1 STAGING=0 PURGE=1 OLD_RELEASE=0"
		staged  = "OWNERS=2 ENTRIES=2 FAULTS=1 STAGING=1 PURGE=0 OLD_RELEASE=0"
		scanned = "OWNERS=2 ENTRIES=2 FAULTS=0 STAGING=1 PURGE=1 OLD_RELEASE=1 SCANS=1"
	)
	goals := []string{"Replayed", "Staged"}
	scanGoals := []string{"Replayed", "Staged", "FinishedByScan", "LeftByScan"}
	check(t, "journal", []scenario{
		{bounds: "OWNERS=2 ENTRIES=2 FAULTS=1 STAGING=1 PURGE=1 OLD_RELEASE=1", reaches: goals},
		{bounds: "OWNERS=3 ENTRIES=2 FAULTS=1 STAGING=1 PURGE=1 OLD_RELEASE=0", reaches: goals, large: true},
		{bounds: "OWNERS=2 ENTRIES=3 FAULTS=2 STAGING=1 PURGE=0 OLD_RELEASE=1", reaches: goals, large: true},
		{bounds: scanned, reaches: scanGoals},
		{bounds: "OWNERS=2 ENTRIES=2 FAULTS=1 STAGING=1 PURGE=1 OLD_RELEASE=1 SCANS=1", reaches: scanGoals, large: true},

		{without: "Replay", violates: "TableMatches", bounds: inPaxos},
		{without: "ReplayTimestamps", violates: "TableMatches", bounds: inPaxos},
		{without: "CommitBeforeApply", violates: "TableMatches", bounds: inPaxos},
		{without: "MarkBeforeCommit", violates: "TableMatches", bounds: inPaxos},
		{without: "RisingTimestamps", violates: "TableMatches", bounds: inPaxos},
		{without: "StatementOrder", violates: "TableMatches", bounds: inPaxos},
		{without: "ApplyBeforeMark", violates: "TableMatches", bounds: inPaxos},
		{without: "ApplyWindow", violates: "TableMatches", bounds: inPaxos},
		{without: "StageAtLastBatch", violates: "TableMatches", bounds: staged},
		{without: "StageAtOwnBatch", violates: "TableMatches", bounds: "OWNERS=3 ENTRIES=2 FAULTS=0 STAGING=1 PURGE=0 OLD_RELEASE=0"},
		{without: "StageAfterNoBytes", violates: "NeverBlocked", bounds: staged},
		{without: "StageOnce", violates: "TableMatches", bounds: staged},
		{without: "StageWithMark", violates: "NeverBlocked", bounds: "OWNERS=3 ENTRIES=2 FAULTS=1 STAGING=1 PURGE=0 OLD_RELEASE=0", large: true},
		{without: "StageBeforeCommit", violates: "NeverBlocked", bounds: staged},
		{without: "ReadMarkAgain", violates: "NeverBlocked", bounds: "OWNERS=2 ENTRIES=2 FAULTS=0 STAGING=1 PURGE=0 OLD_RELEASE=1"},
		{without: "ScanReadsSerial", violates: "TableMatches", bounds: scanned},
		{without: "ScanChecksID", violates: "TableMatches", bounds: scanned},
		{without: "ScanWritesWhole", violates: "TableMatches", bounds: scanned},
		{without: "ScanWindow", violates: "TableMatches", bounds: scanned},
		{without: "ScanBlocksNothing", violates: "TableMatches", bounds: scanned},
	})
}
