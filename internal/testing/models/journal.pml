/* The journal on Cassandra: staging, commit, apply, mark, replay and the scan. cassandra.md describes the bounds and the limits.
 *
 * This model relies on the result of fence.pml: a commit applies at most once, only under the highest token, and its verdict
 * is true or Unknown. A writer with an unknown commit sends nothing, as in a pause. The code is in cassandra/journal_*.go. */

#include "invariant.pml"

#define Replay             1  /* JournalWriter.load */
#define ReplayTimestamps   2  /* applier.followSchema */
#define CommitBeforeApply  3  /* journal_commit.go, rule 1 */
#define MarkBeforeCommit   4  /* journal_commit.go, rule 2 */
#define RisingTimestamps   5  /* journal_commit.go, rule 3 */
#define StatementOrder     6  /* journal_commit.go, rule 3 */
#define ApplyBeforeMark    7  /* applier.writeAndMark */
#define ApplyWindow        8  /* applyWindow */
#define StageAtLastBatch   9  /* journal_stage.go, rule 1 */
#define StageAtOwnBatch    10 /* journal_stage.go, rule 1 */
#define StageAfterNoBytes  11 /* journal_stage.go, rule 2 */
#define StageOnce          12 /* journal_stage.go, rule 2 */
#define StageWithMark      13 /* journal_stage.go, rule 3 */
#define StageBeforeCommit  14 /* JournalWriter.stage */
#define ReadMarkAgain      15 /* JournalWriter.replay */
#define ScanReadsSerial    16 /* journal_orphan.go, rule 1 */
#define ScanChecksID       17 /* journal_orphan.go, rule 1 */
#define ScanWritesWhole    18 /* journal_orphan.go, rule 2 */
#define ScanWindow         19 /* journal_orphan.go, rule 3 */
#define ScanBlocksNothing  20 /* journal_orphan.go, rule 4 */

#ifndef SCANS
#define SCANS 0
#endif

/* Whenever no entry is unapplied, the table equals the committed entries in order. That includes the time when a takeover or a write
 * of the newest owner returns. */
INVARIANT(TableMatches);
INVARIANT(NeverBlocked); /* The newest owner can always read an entry that it must replay. */

/* An entry has two statements. The first writes row 0, and the second writes either row. Each statement has its own value. */
#define valueOf(serial, statement) (2 * serial + statement)
#define FUTURE 99

#define token    (me + 1)
#define isNewest (fence == token)

/* With OLD_RELEASE, the first owner runs a release that stages an entry without the mark. */
#define stagesWithMark (RULE(StageWithMark) && !(OLD_RELEASE && me == 0))

mtype = { Row, Mark, Stage }; /* The plain writes. */

byte faults = FAULTS;
byte entries;       /* The number of entries that were built. */
byte expected[2];   /* The table after all committed entries. */
bool purged;
bool mayApply[OWNERS + 1]; /* The applyWindow of an owner, or lastly of the scanner, is open. */

/* ---- Cassandra ---- */

/* The bytes of an entry. Its id is its last timestamp. */
typedef Entry { byte serial, id; bit secondRow }
typedef Cell { byte value, time }

Cell table[2];

/* The journal's partition, as far as a quorum of the replicas has it. */
byte fence;
byte ballot;      /* The write time of the last batch. Paxos makes these times rise. */
byte lastBatchBy; /* The token of the owner that knows the id of the last batch, or 0. */
byte entryID;
Entry bytes;
byte bytesTime;
bool bytesStaged; /* A plain write has stored the bytes. */
byte bytesMark;   /* The mark in that write. */
byte mark;        /* The id of the last entry that is known to be applied. It is also the timestamp of the mark's write. */

typedef Write {
	mtype kind;
	byte time;
	byte row, value; /* A Row has these. */
	byte mark;       /* A Mark has this, and so has a Stage. */
	Entry entry      /* A Stage has this. */
}
/* The senders of these writes have timed out. Such a write may be on a minority of the replicas, so any read may or may not see it. */
Write late[2];

inline copy(target, source) { target.serial = source.serial; target.id = source.id; target.secondRow = source.secondRow }
inline clearEntry(target) { target.serial = 0; target.id = 0; target.secondRow = 0 }
inline clear(plain) { plain.kind = 0; plain.time = 0; plain.row = 0; plain.value = 0; plain.mark = 0; clearEntry(plain.entry) }

#define matches (table[0].value == expected[0] && table[1].value == expected[1])
inline checkTable() { require(TableMatches, mark < entryID || matches) }

/* The higher timestamp wins. In a tie the greater value wins, which can be either, because the user chooses the values. */
inline store(plain) {
	printf("%e: row %d, value %d, entry %d, mark %d, at time %d\n", plain.kind, plain.row, plain.value, plain.entry.id, plain.mark, plain.time);
	mark = (plain.mark > mark -> plain.mark : mark);
	if
	:: plain.kind == Row && plain.time >= table[plain.row].time ->
		table[plain.row].value = plain.value;
		table[plain.row].time = plain.time
	:: plain.kind == Stage && plain.time >= bytesTime ->
		copy(bytes, plain.entry);
		bytesTime = plain.time;
		bytesStaged = true;
		bytesMark = plain.mark
	:: plain.kind == Row && plain.time <= table[plain.row].time
	:: plain.kind == Stage && plain.time <= bytesTime
	:: plain.kind == Mark
	fi;
	checkTable()
}

inline delay(slot) {
	late[slot].kind = write.kind;
	late[slot].time = write.time;
	late[slot].row = write.row;
	late[slot].value = write.value;
	late[slot].mark = write.mark;
	copy(late[slot].entry, write.entry)
}

/* send makes one attempt at a plain write. A lost response equals a delayed write that arrives at once. */
inline send() {
	if
	:: store(write);
		succeeded = true
	:: faults && !late[1].kind ->
		printf("owner %d: %e times out\n", token, write.kind);
		faults--;
		succeeded = false;
		if
		:: !late[0].kind -> delay(0)
		:: else -> delay(1)
		fi
	fi;
	clear(write)
}

/* A replica applies all cells of one write together. */
inline maySee(plain) {
	if
	:: plain.kind == Mark || plain.kind == Stage ->
		seenMark = (plain.mark > seenMark -> plain.mark : seenMark);
		if
		:: plain.kind == Stage && plain.time >= seenTime && readsBytes ->
			copy(entry, plain.entry);
			seenTime = plain.time
		:: else
		fi
	:: skip
	fi
}

/* read sets seenMark. A takeover also reads the entry's bytes, at SERIAL, which under Paxos v2 repairs no replica. The other reads
 * are at QUORUM. Their read repair writes the mark that they return to a quorum, unless the table's read_repair is off. */
inline read(withBytes) {
	readsBytes = withBytes;
	seenMark = mark;
	if
	:: readsBytes -> copy(entry, bytes); seenTime = bytesTime
	:: else
	fi;
	maySee(late[0]);
	maySee(late[1]);
	if
	:: !readsBytes -> mark = seenMark
	:: readsBytes || !OLD_RELEASE /* A release that stages without the mark needs read repair. */
	fi;
	printf("owner %d reads entry_id %d, the bytes of entry %d and mark %d\n", token, entryID, entry.id, seenMark);
	seenTime = 0;
	readsBytes = false
}

/* ---- The owners ---- */

/* The clock can show any time. It either is behind all timestamps, or gives the next one. */
inline takeTimestamps() {
	if
	:: entry.id = lastTimestamp + 2
	:: !RULE(RisingTimestamps) -> entry.id = 2
	fi
}

inline sendStatement(statement) {
	write.kind = Row;
	write.row = statement * entry.secondRow;
	write.value = valueOf(entry.serial, statement);
	write.time = (statement == 0 && RULE(StatementOrder) -> entry.id - 1 : entry.id);
	write.time = (isReplay && !RULE(ReplayTimestamps) -> FUTURE + statement : write.time);
	send()
}

/* The owners take over in the order of their tokens. A lower token that comes later gets Stale. */
active [OWNERS] proctype Owner() {
	byte me = _pid;
	Entry entry;
	Write write;
	byte lastTimestamp, seenID, seenMark, seenTime, stageTime;
	byte unsent; /* This has one bit for each statement. */
	bool succeeded, readsBytes, isReplay, mayStage, isStaged, mayCommitEmpty = STAGING;

	atomic {
		fence == me;
		printf("owner %d installs its token\n", token);
		fence = token
	};

	atomic { /* This follows load and replay. */
		read(true);
		seenID = entryID
	};
	atomic {
		if /* Another replica can answer later, and then have bytes that were staged meanwhile. */
		:: bytesStaged ->
			printf("owner %d also gets the bytes of entry %d\n", token, bytes.id);
			copy(entry, bytes);
			seenMark = (bytesMark > seenMark -> bytesMark : seenMark)
		:: skip
		fi;
		lastTimestamp = (seenID > seenMark -> seenID : seenMark);
		if
		:: seenID <= seenMark || !RULE(Replay) ->
			goto returned
		:: seenID > seenMark && RULE(Replay) && entry.id == seenID ->
			goal(Replayed);
			isReplay = true;
			seenID = 0;
			seenMark = 0;
			unsent = 3;
			goto apply
		:: else ->
			clearEntry(entry);
			seenID = 0;
			seenMark = 0
		fi
	};
	atomic {
		if
		:: RULE(ReadMarkAgain) -> read(false)
		:: else
		fi;
		require(NeverBlocked, seenMark >= lastTimestamp || !isNewest);
		seenMark >= lastTimestamp;
returned:
		require(TableMatches, matches || !isNewest);
		clearEntry(entry);
		seenID = 0;
		seenMark = 0;
		isReplay = false;
		mayApply[me] = false
	};

build: /* This follows submit and buildEntry. */
	if
	:: atomic { /* The owner commits an empty transaction, so that it can stage. */
			mayCommitEmpty && !mayStage && isNewest ->
			printf("owner %d commits an empty transaction\n", token);
			mayCommitEmpty = false;
			ballot++;
			lastBatchBy = token;
			mayStage = true;
			goto build
		}
	:: atomic {
			entries < ENTRIES ->
			entries++;
			entry.serial = entries;
			takeTimestamps();
			if
			:: entry.secondRow = 0
			:: entry.secondRow = 1
			fi;
			mayApply[me] = true;
			printf("owner %d builds entry %d\n", token, entry.id);
			if
			:: !RULE(CommitBeforeApply) -> sendStatement(0); succeeded = false
			:: else
			fi;
			if /* The entry's size decides. stage then reads the last batch. */
			:: goto commit
			:: STAGING && mayStage && (lastBatchBy == token || !RULE(StageAtOwnBatch)) ->
				mayStage = !RULE(StageOnce);
				stageTime = (RULE(StageAtLastBatch) -> ballot : FUTURE)
			fi
		}
	fi;

	atomic { /* This follows stage. */
		write.kind = Stage;
		write.time = stageTime;
		write.mark = (stagesWithMark -> lastTimestamp : 0);
		copy(write.entry, entry);
		send();
		isStaged = succeeded || !RULE(StageBeforeCommit);
		succeeded = false;
		stageTime = 0
	};

commit:
	atomic {
		isNewest; /* Otherwise the verdict is Stale, and the owner stops. */
		if
		:: faults ->
			printf("owner %d: the commit is not applied\n", token);
			faults--;
			if
			:: ballot++; lastBatchBy = 0 /* An empty batch has cancelled it. */
			:: skip
			fi;
			clearEntry(entry);
			isStaged = false;
			goto build
		:: printf("owner %d commits entry %d\n", token, entry.id)
		fi;
		ballot++;
		lastBatchBy = token;
		entryID = entry.id;
		if
		:: !isStaged && ballot >= bytesTime ->
			copy(bytes, entry);
			bytesTime = ballot;
			bytesStaged = false;
			bytesMark = 0
		:: isStaged -> goal(Staged)
		:: else
		fi;
		expected[0] = valueOf(entry.serial, 0);
		expected[entry.secondRow] = valueOf(entry.serial, 1);
		checkTable();
		mayStage = STAGING && (isStaged || !RULE(StageAfterNoBytes));
		isStaged = false;
		lastTimestamp = entry.id;
		unsent = 3
	};

apply: /* This follows applyOnce. The statements go in any order. */
	atomic {
		if
		:: !mayApply[me] && RULE(ApplyWindow) ->
			read(false);
			if
			:: seenMark >= entry.id -> unsent = 0; goto returned
			:: else -> mayApply[me] = true; seenMark = 0; goto apply
			fi
		:: mayApply[me] || !unsent || !RULE(ApplyWindow) -> /* The window does not limit the mark. */
			if
			:: unsent & 1 -> sendStatement(0); unsent = unsent - (succeeded || !RULE(ApplyBeforeMark))
			:: unsent & 2 -> sendStatement(1); unsent = unsent - 2 * succeeded
			:: !unsent ->
				write.kind = Mark;
				write.mark = entry.id;
				send();
				if
				:: succeeded -> succeeded = false; goto returned
				:: else
				fi
			fi
		fi;
		if /* A failure closes the window, but only after the attempt's other requests. */
		:: !succeeded -> mayApply[me] = false
		:: succeeded || unsent
		fi;
		if
		:: !succeeded && !RULE(MarkBeforeCommit) -> clearEntry(entry); unsent = 0; isReplay = false; goto build
		:: succeeded = false; goto apply
		fi
	}
}

/* ---- The scanner ---- */

#if SCANS
#define mayWrite(statement) (!isDenied || statement * entry.secondRow == 0)

/* The scanner has no token, and follows finishOrphan. An owner that never continues has crashed. The trace calls the scanner the
 * owner after the last. */
active proctype Scanner() {
	byte me = OWNERS;
	Entry entry;
	Write write;
	byte seenID, seenMark, seenTime, unsent, scans;
	bool succeeded, readsBytes, isReplay = true;
	bool isDenied; /* Row 1 is in a table that this process does not list, or may not write. */

scan:
	atomic {
		scans < SCANS;
		scans++;
		mayApply[me] = true;
		read(true);
		seenID = entryID;
		if
		:: seenID <= seenMark -> goto leave
		:: else
		fi
	};
	atomic {
		if /* One replica can be arbitrarily far behind, so its answer can be older than the window. */
		:: !RULE(ScanReadsSerial) -> mayApply[me] = true
		:: else
		fi;
		if /* This is as in a takeover. */
		:: bytesStaged ->
			copy(entry, bytes);
			seenMark = (bytesMark > seenMark -> bytesMark : seenMark)
		:: skip
		fi;
		if
		:: isDenied = entry.secondRow
		:: isDenied = false
		fi;
		if
		:: seenID <= seenMark || entry.id != seenID && RULE(ScanChecksID) ->
			goto leave
		:: else
		fi;
		if
		:: isDenied && RULE(ScanWritesWhole) ->
			printf("the scanner leaves entry %d\n", seenID);
			goal(LeftByScan);
			if
			:: !RULE(ScanBlocksNothing) ->
				printf("an operator discards the entry, which the status shows as blocked\n");
				write.kind = Mark;
				write.mark = seenID;
				send()
			:: else
			fi;
			goto leave
		:: else -> unsent = (mayWrite(1) -> 3 : 1)
		fi;
		seenMark = 0
	};

finish: /* This follows applyOnce, as for an owner. The scanner can give up at any time. */
	atomic {
		if
		:: !mayApply[me] && RULE(ScanWindow) ->
			read(false);
			if
			:: seenMark >= seenID -> goto leave
			:: else -> mayApply[me] = true; seenMark = 0; goto finish
			fi
		:: mayApply[me] || !unsent || !RULE(ScanWindow) ->
			if
			:: unsent & 1 -> sendStatement(0); unsent = unsent - succeeded
			:: unsent & 2 -> sendStatement(1); unsent = unsent - 2 * succeeded
			:: !unsent ->
				if
				:: mark < seenID -> goal(FinishedByScan)
				:: else
				fi;
				write.kind = Mark;
				write.mark = seenID;
				send();
				goto leave
			fi
		fi;
		succeeded = false;
		goto finish;
leave:
		clearEntry(entry);
		seenID = 0;
		seenMark = 0;
		unsent = 0;
		succeeded = false;
		isDenied = false;
		mayApply[me] = false;
		goto scan
	}
}
#endif

active proctype Environment() {
	byte owner;
	do
	:: atomic { late[0].kind -> store(late[0]); clear(late[0]) }
	:: atomic { late[1].kind -> store(late[1]); clear(late[1]) }
	:: atomic {
			/* Days pass, and compaction purges tombstones. Any value can be a delete, so the rows lose their timestamps.
			 * No request is in flight for that long, and no entry stays unapplied. */
			PURGE && !purged && mark >= entryID && !late[0].kind && !late[1].kind ->
			printf("the tombstones are purged\n");
			purged = true;
			table[0].time = 0;
			table[1].time = 0;
			for (owner : 0 .. OWNERS) {
				mayApply[owner] = false
			}
			owner = 0
		}
	od
}
