/* A Writer and its producer. An inline that has the name of a function in kafka/internal/txn models that function. The variables
 * are declared in the proctype at the end. */

#define outgoing    requests[me]
#define lastReply   outgoing.reply
#define lastBroker  outgoing.broker
#define isTransient (lastReply == Retriable || lastReply == Unanswered)

/* Other processes move only while a Writer waits here, or between its transactions. */
inline send(requestKind) {
	outgoing.kind = requestKind;
	lastReply = 0;
	lastBroker = 0;
	replied[me]?_
}

/* ---- producer_epoch.go and producer_abort.go ---- */

inline set(nextEpoch) {
	d_step {
		if
		:: nextEpoch != outgoing.epoch ->
			for (eachTenure : 0 .. TENURES - 1) {
				require(OwnEpoch, requests[eachTenure].id != outgoing.id || requests[eachTenure].epoch != nextEpoch)
			}
			outgoing.epoch = nextEpoch;
			outgoing.sequence = 0;
			committedBy = NONE
		:: else
		fi;
		isOpen = false;
		fencing = false;
		fencingRequested = false
	}
}

inline initProducer() {
	send(InitProducer);
	if
	:: lastReply == Ok ->
		set(transactions[self.partition].epoch); /* The reply has that epoch. */
		needsEpoch = false
	:: else
	fi
}

inline abortByEndTxn() {
	send(Abort);
	if
	:: lastReply == Ok -> set(outgoing.epoch + V2)
	:: else
	fi
}

inline abortByFencing() {
	send(AddOffsets);
	if
	:: lastReply == Fenced && fencingRequested ->
		goal(AbortedByFencing);
		set(outgoing.epoch + 1);
		lastReply = Ok
	:: lastReply == Ok || lastReply == Refused ->
		initProducer();
		fencingRequested = fencingRequested || isTransient
	:: else
	fi
}

inline abortOnce() {
	if
	:: fencing -> abortByFencing()
	:: else -> abortByEndTxn()
	fi
}

inline bumpEpoch() {
	do
	:: lastReply = Ok;
		if
		:: isOpen -> abortOnce()
		:: else
		fi;
		if
		:: !isTransient && lastReply != Fenced ->
			isOpen = false;
			initProducer()
		:: else
		fi;
		if
		:: isTransient && self.held
		:: break /* The retries have a time limit. */
		fi
	od
}

inline commitTxn() {
	lastReply = Ok;
	if
	:: reopen ->
		send(AddOffsets);
		coordinator = lastBroker
	:: else
	fi;
	if
	:: lastReply == Ok -> send(Commit)
	:: else
	fi;
	if
	:: lastReply != Ok
	:: lastReply == Ok && !V2 && lastBroker != coordinator && RULE(SameCoordinator) ->
		reopen = true;
		lastReply = Retriable
	:: else ->
		committedBy = (DEPOSE -> lastBroker : NONE);
		set(outgoing.epoch + V2);
		outcome = Committed
	fi
}

inline checkCoordinator(ruleApplies) {
	if
	:: ruleApplies && committedBy != NONE && committedBy != lastBroker ->
		goal(CoordinatorMoved);
		lastReply = Refused
	:: else
	fi
}

/* ---- writer_produce.go ---- */

/* The records and the offsets each pass these steps. Version 2 starts at WRITE. */
#define ADD   0
#define WRITE 1
#define DONE  2

#define hasRecords  (part[0] != NONE && hasOutput(0) || hasOutput(1))
#define writesSent  (step[OFFSETS] != ADD || step[OUTPUT] != ADD && (hasRecords || !RULE(FenceOnlyIfOpen)))
#define allAccepted (step[OUTPUT] == DONE && step[OFFSETS] == DONE)

inline sendInTransaction(requestKind) {
	send(requestKind);
	unanswered = unanswered || lastReply == Unanswered
}

inline advance(log) {
	step[log] = step[log] + (lastReply == Ok)
}

/* The records and the offsets go in either order. */
inline produceWithOffset() {
	step[OUTPUT] = (hasRecords -> (V2 -> WRITE : ADD) : DONE);
	step[OFFSETS] = (V2 -> WRITE : ADD);
	do
	:: if
		:: step[OUTPUT] == ADD ->
			sendInTransaction(AddPartitions);
			checkCoordinator(lastReply == Ok && RULE(CheckAddPartitions));
			advance(OUTPUT)
		:: step[OUTPUT] == WRITE ->
			sendInTransaction(Produce);
			if
			:: lastReply == Ok ->
				self.readBack = Ongoing;
				outgoing.sequence++
			:: else
			fi;
			advance(OUTPUT)
		:: step[OFFSETS] == ADD && step[OUTPUT] != ADD ->
			sendInTransaction(AddOffsets);
			coordinator = lastBroker;
			checkCoordinator(lastReply == Ok && RULE(CheckAddOffsets));
			advance(OFFSETS)
		:: step[OFFSETS] == WRITE ->
			sendInTransaction(CommitOffsets);
			if
			:: !V2 && lastReply == Unanswered && RULE(OffsetsOnce) -> break
			:: else -> advance(OFFSETS)
			fi
		fi;
		if
		:: lastReply == Ok && !allAccepted
		:: isTransient
		:: lastReply != Ok || allAccepted -> break /* Any failure can end the attempts. */
		fi
	od
}

/* ---- writer_resolve.go ---- */

#define canCommit(partition) (part[partition] == NONE || tenures[part[partition]].held && !tenures[part[partition]].callerLeft)
#define canSeal              (canCommit(0) && canCommit(1))
#define mayBeReopened        (reopen && RULE(DoubtReopened) || unanswered && RULE(DoubtAbort))

inline resolve() {
	do
	:: if
		:: !canSeal -> mustAbort = true
		:: skip /* A tenure can be Held again before the Writer looks. */
		fi;
		if
		:: mustAbort -> abortByEndTxn()
		:: else -> commitTxn()
		fi;
		if
		:: isTransient
		:: lastReply == Ok && !(mustAbort && mayBeReopened) -> break
		:: else ->
			if
			:: skip /* The fetch fails, or the last stable offset has not passed the records. */
			:: hasRecords && self.readBack != Ongoing ->
				goal(ReadBack);
				outcome = self.readBack;
				break
			:: outcome = Unknown; /* The records have expired, or the Writer must not read them. */
				break
			fi
		fi
	od;
	needsEpoch = RULE(EpochAfterResolve)
}

/* ---- writer_commit.go ---- */

/* conclude checks the final outcome, and resets the variables of the transaction. */
inline conclude() {
	printf("Writer %d: the outcome is ", me);
	d_step {
		printm(outcome);
		printf("\n");
		require(TrueOutcome, !hasRecords || outcome == Unknown || (outcome == Committed) == (self.readBack == Committed));
		require(TrueOutcome, hasRecords || outcome != Committed || committedOffset[0] >= outgoing.input[0] && committedOffset[1] >= outgoing.input[1]);
		wasFenced = lastReply == Fenced && outcome != Committed;
		self.awaitsGeneration = self.held && lastReply == StaleGeneration && outgoing.generation == self.generation;
		self.readBack = 0;
		outgoing.generation = 0;
		outgoing.input[0] = 0;
		outgoing.input[1] = 0;
		step[OUTPUT] = 0;
		step[OFFSETS] = 0;
		unanswered = false;
		coordinator = 0;
		reopen = false;
		mustAbort = false
	}
}

inline sendAbort() {
	if
	:: self.held -> bumpEpoch()
	:: else -> lastReply = Retriable
	fi;
	if
	:: !self.held && lastReply != Ok -> /* This is abortWithoutEpoch. */
		do
		:: abortOnce();
			if
			:: isTransient
			:: break
			fi
		od
	:: else
	fi
}

/* decideAbort is the first half of abort. transact runs the second. */
inline decideAbort() {
	abortsNow = true;
	needsEpoch = true;
	fencing = !V2 && writesSent && unanswered && RULE(FencingAbort)
}

inline sendAndCommit() {
	isOpen = true;
	produceWithOffset();
	if
	:: allAccepted && (canSeal || !RULE(Seal)) ->
		commitTxn();
		if
		:: lastReply == Ok -> needsEpoch = unanswered && RULE(NewEpoch)
		:: isTransient -> resolve()
		:: else -> decideAbort()
		fi
	:: else -> decideAbort()
	fi
}

inline transact() {
	outcome = Aborted;
	outgoing.generation = self.generation;
	lastReply = Ok;
	if
	:: needsEpoch -> bumpEpoch()
	:: else
	fi;
	if
	:: lastReply == Ok && canSeal -> sendAndCommit()
	:: else
	fi;
	conclude();
	if
	:: abortsNow && !wasFenced -> sendAbort()
	:: else
	fi
}

/* ---- sharing.go and writer_sharing.go ---- */

/* A Writer carries parts of the tenures that its member holds. While a transaction may be open, it sends only its own part. */
#define sibling(wanted) tenures[heldTenure(self.member, wanted)]
#define canCarry(wanted) ( \
	heldTenure(self.member, wanted) != NONE && \
	sibling(wanted).work == Working && !sibling(wanted).sending && sibling(wanted).position < INPUTS(wanted) && \
	(sibling(wanted).generation == self.generation || !RULE(OneGeneration)) && \
	(wanted == self.partition || !isOpen))

#define isCarrier (self.held && self.work != Preparing && self.partition < IDS && !self.awaitsGeneration)

inline addPart(wanted) {
	d_step {
		part[wanted] = heldTenure(self.member, wanted);
		outgoing.input[wanted] = sibling(wanted).position + 1;
		sibling(wanted).sending = true
	}
}

/* The work sends an aborted part again, and restarts after an unknown outcome. */
inline deliver(delivered) {
	if
	:: part[delivered] != NONE ->
		if
		:: canCommit(delivered) && outcome == Committed -> tenures[part[delivered]].position++
		:: canCommit(delivered) && outcome == Unknown -> restartWork(tenures[part[delivered]])
		:: else
		fi;
		tenures[part[delivered]].sending = false;
		tenures[part[delivered]].callerLeft = false;
		part[delivered] = NONE
	:: else
	fi
}

#define goalIf(name, condition) if :: condition -> goal(name) :: else fi

inline runTransaction() {
	transact();
	skip; /* Spin forbids a break that leads straight into a d_step. */
	d_step {
		goalIf(SharedCommit, outcome == Committed && part[0] != NONE && part[1] != NONE);
		goalIf(FinishedAfterAllFaults, outcome == Committed && allCommitted && faults == 0 && moves == 0);
		goalIf(FinishedAfterTakeover, outcome == Committed && allCommitted && me >= 2);
		goalIf(FinishedAfterDeposal, outcome == Committed && allCommitted && deposed == self.partition);
		deliver(0);
		deliver(1);
		if
		:: wasFenced -> /* A new tenure stands for the new Writer that follows a proof of membership. */
			endTenure(self);
			isOpen = false
		:: else
		fi;
		outcome = 0;
		abortsNow = false;
		wasFenced = false
	};
	if
	:: isOpen -> sendAbort() /* Only a shared transaction makes this further attempt. */
	:: skip
	fi
}

/* ---- fence_takeover.go and fence_deferred.go ---- */

/* Any takeover can be deferred, because safety must not depend on whether the id is idle. */
inline takeOver() {
	if
	:: self.partition < IDS ->
		do
		:: self.held && needsEpoch -> initProducer()
		:: else -> break
		od
	:: skip
	fi;
	if
	:: self.held -> restartWork(self)
	:: else
	fi
}

proctype Writer(byte me) {
	/* The producer. Its epoch and sequence number are in outgoing. */
	byte committedBy = NONE; /* The broker that has confirmed this epoch's last commit. */
	bool needsEpoch = true;
	bool isOpen;             /* A transaction may be open on the coordinator. */
	bool fencing;            /* EndTxn must not abort that transaction. */
	bool fencingRequested;   /* The coordinator may have received the InitProducer that aborts it. */

	/* The transaction. Its inputs and generation are in outgoing. */
	byte part[2] = NONE; /* The tenure whose input it commits, for each partition. */
	byte step[2];        /* How far it has come with each log. */
	bool unanswered;     /* One of its requests before EndTxn had no reply. */
	bit coordinator;     /* The broker that has opened it. */
	bool reopen;         /* Another broker has reported its commit. */
	bool mustAbort;      /* resolve has given up the commit. */
	bool abortsNow;      /* It has failed before a commit could apply. */
	bool wasFenced;
	mtype outcome;

	do
	:: atomic {
		if
		:: self.work == Preparing -> takeOver()
		:: isCarrier && (canCarry(0) || canCarry(1)) ->
			if
			:: canCarry(0) -> addPart(0)
			:: canCarry(1) -> addPart(1)
			:: canCarry(0) && canCarry(1) ->
				addPart(0);
				addPart(1)
			fi;
			runTransaction()
		fi;
		lastReply = 0;
		d_step {
			lastBroker = 0;
			if
			:: !self.held ->
				clear(outgoing);
				committedBy = NONE;
				needsEpoch = true;
				isOpen = false;
				fencing = false;
				fencingRequested = false
			:: else
			fi
		}
	}
	od
}
