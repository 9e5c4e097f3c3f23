package models

import "testing"

// worker.md explains the bounds, the invariants and the goals.
func TestWorker(t *testing.T) {
	const (
		finished      = "FinishedAfterAllFaults"
		afterTakeover = "FinishedAfterTakeover"
		afterDeposal  = "FinishedAfterDeposal"
		shared        = "SharedCommit"
		readBack      = "ReadBack"
		fencing       = "AbortedByFencing"
		moved         = "CoordinatorMoved"
	)
	check(t, "worker", []scenario{
		// One member, and a deposed coordinator.
		{bounds: "KAFKA=35 FAULTS=2 DEPOSE=1", reaches: []string{finished, afterDeposal, shared, readBack, fencing, moved}},
		{bounds: "KAFKA=41 FAULTS=2 DEPOSE=1", reaches: []string{finished, afterDeposal, shared, readBack}},
		{bounds: "KAFKA=35 FAULTS=3 DEPOSE=1", reaches: []string{finished, afterDeposal, readBack, fencing, moved}, large: true},
		{bounds: "KAFKA=39 FAULTS=3 DEPOSE=1", reaches: []string{finished, afterDeposal, readBack, fencing, moved}, large: true},
		{bounds: "KAFKA=41 FAULTS=3 DEPOSE=1", reaches: []string{finished, afterDeposal, readBack}, large: true},
		{bounds: "KAFKA=35 FAULTS=1 IDS=2 DEPOSE=1", reaches: []string{finished, afterDeposal, shared, fencing}},

		// One member, which claims a partition again in the same generation.
		{bounds: "KAFKA=39 FAULTS=1 TENURES=3 DEPOSE=1", reaches: []string{finished, afterTakeover, afterDeposal, fencing, moved}},
		{bounds: "KAFKA=35 FAULTS=2 TENURES=3", reaches: []string{finished, afterTakeover, readBack, fencing}},

		// A rebalance.
		{bounds: "KAFKA=35 FAULTS=0 MOVES=1 TENURES=3", reaches: []string{finished, afterTakeover, shared}},
		{bounds: "KAFKA=39 FAULTS=0 MOVES=1 TENURES=3", reaches: []string{finished, afterTakeover, shared}},
		{bounds: "KAFKA=41 FAULTS=0 MOVES=1 TENURES=3", reaches: []string{finished, afterTakeover, shared}},
		{bounds: "KAFKA=35 FAULTS=0 MOVES=1 TENURES=3 IDS=2 EPOCHS=4", reaches: []string{finished, afterTakeover, shared}, large: true},
		{bounds: "KAFKA=41 FAULTS=0 MOVES=1 TENURES=3 IDS=2 EPOCHS=5", reaches: []string{finished, afterTakeover, shared}, large: true},
		{bounds: "KAFKA=35 FAULTS=1 MOVES=1 TENURES=3 DEPOSE=1 EPOCHS=4", reaches: []string{finished, afterTakeover, afterDeposal, fencing}, large: true},
		{bounds: "KAFKA=39 FAULTS=1 MOVES=1 TENURES=3 DEPOSE=1 EPOCHS=4", reaches: []string{finished, afterTakeover, afterDeposal, fencing}, large: true},
		{bounds: "KAFKA=41 FAULTS=1 MOVES=1 TENURES=3 DEPOSE=1 EPOCHS=5", reaches: []string{finished, afterTakeover, afterDeposal}, large: true},

		// Transactions without records.
		{bounds: "KAFKA=35 FAULTS=2 DEPOSE=1 FILTER=1", reaches: []string{finished, afterDeposal, fencing}},
		{bounds: "KAFKA=41 FAULTS=2 DEPOSE=1 FILTER=1", reaches: []string{finished, afterDeposal}},
		{bounds: "KAFKA=35 FAULTS=2 FILTER=2", reaches: []string{finished, shared, fencing}},
		{bounds: "KAFKA=35 FAULTS=3 IDS=2 FILTER=2 EPOCHS=3", reaches: []string{finished, shared, fencing}, large: true},
		{bounds: "KAFKA=39 FAULTS=3 MOVES=1 TENURES=3 FILTER=2 EPOCHS=2", reaches: []string{afterTakeover, fencing}, large: true},

		// Each rule is necessary.
		{without: "StableOffset", bounds: "KAFKA=41 FAULTS=0 MOVES=1 TENURES=3", violates: "OutputOnce"},
		{without: "StableOffset", bounds: "KAFKA=41 FAULTS=1 TENURES=3 IDS=2 FILTER=2", violates: "OffsetRises"},
		{without: "OwnGeneration", bounds: "KAFKA=41 FAULTS=0 MOVES=1 TENURES=3 IDS=2", violates: "OutputOnce"},
		{without: "OneGeneration", bounds: "KAFKA=41 FAULTS=0 MOVES=1 TENURES=3 IDS=2", violates: "OutputOnce"},
		{without: "Seal", bounds: "KAFKA=41 FAULTS=1", violates: "OutputOnce"},
		{without: "ProvenCoordinator", bounds: "KAFKA=41 FAULTS=2 DEPOSE=1", violates: "OutputOnce"},
		{without: "SameCoordinator", bounds: "KAFKA=39 FAULTS=1 DEPOSE=1", violates: "TrueOutcome"},
		{without: "CheckAddPartitions", bounds: "KAFKA=35 FAULTS=1 DEPOSE=1", violates: "OffsetWithOutput"},
		{without: "CheckAddOffsets", bounds: "KAFKA=35 FAULTS=1 DEPOSE=1", violates: "OffsetWithOutput"},
		{without: "FencingAbort", bounds: "KAFKA=35 FAULTS=1 IDS=2", violates: "OutputOnce"},
		{without: "FenceOnlyIfOpen", bounds: "KAFKA=39 FAULTS=3 MOVES=1 TENURES=3 FILTER=2 EPOCHS=2", violates: "OwnEpoch", large: true},
		{without: "OffsetsOnce", bounds: "KAFKA=35 FAULTS=1 IDS=2", violates: "OffsetWithOutput"},
		{without: "EpochAfterResolve", bounds: "KAFKA=39 FAULTS=1", violates: "OffsetWithOutput"},
		{without: "NewEpoch", bounds: "KAFKA=39 FAULTS=3 EPOCHS=1", violates: "TrueOutcome"},
		{without: "DoubtAbort", bounds: "KAFKA=39 FAULTS=3 EPOCHS=1", violates: "TrueOutcome"},
		{without: "DoubtReopened", bounds: "KAFKA=39 FAULTS=3 DEPOSE=1 EPOCHS=1", violates: "TrueOutcome"},
	})
}
