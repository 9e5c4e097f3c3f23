/* The brokers: the coordinators of two transactional ids, the group's coordinator, and the leader of the output. */

/* A Request also holds its reply. */
typedef Request {
	mtype kind;
	byte id;
	byte epoch;      /* InitProducer with ANY_EPOCH is a takeover. */
	byte sequence;   /* Only Produce has one. */
	byte generation; /* Only CommitOffsets has one. */
	byte input[2];   /* The input of each partition whose output or offset the request writes, or 0. */
	mtype reply;
	bit broker       /* The broker that has replied. */
}
#define ANY_EPOCH 0

/* A transaction writes to two logs. */
#define OUTPUT  0
#define OFFSETS 1

/* Transaction is what a coordinator stores for a transactional id. */
typedef Transaction {
	mtype state = Empty;
	byte epoch;
	byte lastEpoch; /* InitProducer with this epoch counts as a retry. */
	bool added[2]   /* These logs will get a marker. */
}

/* Log is what the leader of a log knows about a transactional id. */
typedef Log {
	byte epoch;
	byte sequence; /* The leader expects this one next. */
	byte open[2];  /* For each partition, the input whose output or offset waits for a marker, or 0. */
	bool mixed     /* The open outputs come from more than one request. */
}

Transaction transactions[2];
Log logs[4];
byte generation;
byte committedOutput[2]; /* For each partition, the last input whose output is committed. */
byte committedOffset[2];

#define logOf(id, log)      logs[2 * id + log]
#define hasOpenWrites(log)  (log.open[0] || log.open[1])
#define isStable(partition) (!logOf(0, OFFSETS).open[partition] && !logOf(1, OFFSETS).open[partition])
#define allCommitted        (committedOffset[0] == INPUTS(0) && committedOffset[1] == INPUTS(1))

/* Broker 0 is every coordinator at first. One coordinator can be deposed, and then keeps answering from its memory. */
#define GROUP 2
byte deposed = NONE; /* A transactional id, or GROUP. */
bit deposedBroker;
Transaction rememberedTransaction;
byte rememberedOffset[2]; /* NONE if the offset was unstable. */

/* Only loops within one d_step use these, so they are no part of the state. */
hidden byte eachPartition, eachTenure;

/* ---- The end of a transaction ---- */

inline observeEpoch(log, observed) {
	if
	:: observed > log.epoch ->
		log.epoch = observed;
		log.sequence = 0
	:: else
	fi
}

inline closeWrites(log, markerEpoch) {
	log.open[0] = 0;
	log.open[1] = 0;
	log.mixed = false;
	observeEpoch(log, markerEpoch)
}

/* A marker ends all open writes of its id, whatever their epoch. */
inline markOutput(ending, result) {
	for (eachPartition : 0 .. 1) {
		if
		:: result == Committed && logOf(ending, OUTPUT).open[eachPartition] && hasOutput(eachPartition) ->
			committedOutput[eachPartition]++;
			require(OutputOnce, logOf(ending, OUTPUT).open[eachPartition] == committedOutput[eachPartition]);
			require(OutputOnce, !logOf(ending, OUTPUT).mixed)
		:: else
		fi
	}
	for (eachTenure : 0 .. TENURES - 1) {
		if
		:: tenures[eachTenure].partition == ending && tenures[eachTenure].readBack == Ongoing ->
			/* ReadBack recognizes an abort only if its records are the first of the transaction. */
			tenures[eachTenure].readBack = (logOf(ending, OUTPUT).mixed -> Committed : result)
		:: else
		fi
	}
	closeWrites(logOf(ending, OUTPUT), transactions[ending].epoch)
}

inline markOffsets(ending, result) {
	for (eachPartition : 0 .. 1) {
		if
		:: result == Committed && logOf(ending, OFFSETS).open[eachPartition] ->
			require(OffsetRises, logOf(ending, OFFSETS).open[eachPartition] >= committedOffset[eachPartition] || hasOutput(eachPartition));
			committedOffset[eachPartition] = logOf(ending, OFFSETS).open[eachPartition]
		:: else
		fi
	}
	closeWrites(logOf(ending, OFFSETS), transactions[ending].epoch)
}

inline endTransaction(ending, result, raisesEpoch) {
	transactions[ending].state = result;
	if
	:: raisesEpoch ->
		transactions[ending].lastEpoch = (V2 -> transactions[ending].epoch : ANY_EPOCH);
		transactions[ending].epoch++
	:: else
	fi;
	if
	:: transactions[ending].added[OUTPUT] -> markOutput(ending, result)
	:: else
	fi;
	if
	:: transactions[ending].added[OFFSETS] -> markOffsets(ending, result)
	:: else
	fi;
	transactions[ending].added[OUTPUT] = false;
	transactions[ending].added[OFFSETS] = false;
	require(OffsetWithOutput, committedOffset[0] == committedOutput[0] || !hasOutput(0));
	require(OffsetWithOutput, committedOffset[1] == committedOutput[1] || !hasOutput(1))
}

/* ---- The requests. They run within a d_step, where the first true guard wins. ---- */

#define isAdd(request)   (request.kind == AddPartitions || request.kind == AddOffsets)
#define isWrite(request) (request.kind == Produce || request.kind == CommitOffsets)
#define isEnd(request)   (request.kind == Commit || request.kind == Abort)

#define targetOf(request) (request.kind == AddOffsets || request.kind == CommitOffsets -> OFFSETS : OUTPUT)
#define resultOf(request) (request.kind == Commit -> Committed : Aborted)

/* With version 2, the end of a transaction raises the epoch, so a retry has the previous one. */
#define repeatsEnd(request, txn) (txn.state == resultOf(request) && txn.epoch == request.epoch + V2)
#define hasEnded(txn)            (txn.state == Committed || txn.state == Aborted)

inline serveInitProducer(request, txn) {
	if
	:: txn.state == Ongoing -> /* The coordinator does not check the epoch first. */
		endTransaction(request.id, Aborted, true);
		request.reply = Retriable
	:: request.epoch == ANY_EPOCH || request.epoch == txn.epoch ->
		txn.state = Empty;
		txn.lastEpoch = request.epoch;
		txn.epoch++
	:: request.epoch == txn.lastEpoch -> txn.state = Empty
	:: else -> request.reply = Fenced
	fi
}

inline serveAdd(request, txn) {
	if
	:: request.epoch == txn.epoch ->
		txn.state = Ongoing;
		txn.added[targetOf(request)] = true
	:: else -> request.reply = Fenced
	fi
}

inline serveEnd(request, txn) {
	if
	:: repeatsEnd(request, txn)
	:: request.epoch == txn.epoch && (txn.state == Ongoing || V2 && request.kind == Abort) ->
		endTransaction(request.id, resultOf(request), V2)
	:: request.epoch == txn.epoch -> request.reply = Refused
	:: V2 && request.epoch + 1 == txn.epoch && hasEnded(txn) -> request.reply = Refused
	:: else -> request.reply = Fenced
	fi
}

/* verify is the leader's question to the coordinator. With version 2, that question adds the log to the transaction. */
inline verify(request, txn, log) {
	if
	:: !VERIFIES
	:: hasOpenWrites(log) && (!V2 || request.epoch == log.epoch)
	:: V2 -> serveAdd(request, txn)
	:: request.epoch != txn.epoch -> request.reply = Fenced
	:: !txn.added[targetOf(request)] -> request.reply = Refused
	:: else
	fi
}

inline append(request, log) {
	observeEpoch(log, request.epoch);
	for (eachPartition : 0 .. 1) {
		if
		:: request.input[eachPartition] -> log.open[eachPartition] = request.input[eachPartition]
		:: else
		fi
	}
}

inline serveProduce(request, txn, log) {
	verify(request, txn, log);
	if
	:: request.reply != Ok
	:: request.epoch < log.epoch -> request.reply = Fenced
	:: request.epoch == log.epoch && request.sequence < log.sequence /* The leader confirms a duplicate, and drops it. */
	:: log.epoch != 0 && request.sequence != (request.epoch == log.epoch -> log.sequence : 0) -> request.reply = Refused
	:: else ->
		log.mixed = hasOpenWrites(log);
		append(request, log);
		log.sequence = request.sequence + 1
	fi
}

/* The group checks the generation, but not which member has the partitions. */
inline serveCommitOffsets(request, txn, log) {
	verify(request, txn, log);
	if
	:: request.reply != Ok
	:: request.generation != generation -> request.reply = StaleGeneration
	:: request.epoch < log.epoch -> request.reply = Fenced
	:: else -> append(request, log)
	fi
}

inline serve(request) {
	request.reply = Ok;
	request.broker = (deposed == request.id -> 1 - deposedBroker : 0);
	if
	:: request.kind == InitProducer -> serveInitProducer(request, transactions[request.id])
	:: isAdd(request) -> serveAdd(request, transactions[request.id])
	:: isEnd(request) -> serveEnd(request, transactions[request.id])
	:: request.kind == Produce -> serveProduce(request, transactions[request.id], logOf(request.id, OUTPUT))
	:: request.kind == CommitOffsets -> serveCommitOffsets(request, transactions[request.id], logOf(request.id, OFFSETS))
	fi
}

/* A deposed coordinator cannot replicate a write, so it gives only the replies that need none. Otherwise the reply stays 0. */
inline serveFromMemory(request, txn) {
	request.broker = deposedBroker;
	if
	:: request.kind == InitProducer && request.epoch > txn.epoch && txn.state != Ongoing -> request.reply = Fenced
	:: request.kind == InitProducer
	:: isEnd(request) && repeatsEnd(request, txn) -> request.reply = Ok
	:: request.epoch != txn.epoch -> request.reply = Fenced
	:: isAdd(request) && txn.added[targetOf(request)] -> request.reply = Ok
	:: isEnd(request) && txn.state != Ongoing -> request.reply = Refused
	:: else
	fi
}

/* ---- The faults of the coordinators ---- */

#define canDepose (DEPOSE && faults > 0 && deposed == NONE)

proctype Coordinator(byte id) {
	do
	:: d_step {
		faults > 0 && transactions[id].state == Ongoing ->
		printf("the transaction of id %d times out\n", id);
		faults--;
		endTransaction(id, Aborted, true)
	}
	:: atomic {
		canDepose && id < IDS ->
		if
		:: deposedBroker = 0 /* Broker 1 replaces it. */
		:: deposedBroker = 1 /* Broker 1 was the coordinator for a moment, and broker 0 takes over again. */
		fi;
		printf("broker %d is deposed as the coordinator of id %d\n", deposedBroker, id);
		faults--;
		deposed = id;
		rememberedTransaction.state = transactions[id].state;
		rememberedTransaction.epoch = transactions[id].epoch;
		rememberedTransaction.added[OUTPUT] = transactions[id].added[OUTPUT];
		rememberedTransaction.added[OFFSETS] = transactions[id].added[OFFSETS]
	}
	od
}

proctype GroupCoordinator() {
	do
	:: d_step {
		canDepose ->
		printf("broker 0 is deposed as the group's coordinator\n");
		faults--;
		deposed = GROUP;
		rememberedOffset[0] = (isStable(0) -> committedOffset[0] : NONE);
		rememberedOffset[1] = (isStable(1) -> committedOffset[1] : NONE)
	}
	od
}
