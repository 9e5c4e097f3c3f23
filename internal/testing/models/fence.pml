/* The fence of one Cassandra partition: takeovers, sequence numbers and unknown outcomes. cassandra.md describes the bounds and
 * the limits.
 *
 * Each writer stands for a tenure. It has no clock, so it can send at any time.
 * The code is in cassandra/fence_*.go and writer_*.go. */

#include "invariant.pml"

#define WriteChecksToken     1  /* fenceStatements.advance */
#define WriteChecksSequence  2  /* fenceStatements.advance */
#define TakeOverOnlyRaises   3  /* fenceStatements.raiseToken */
#define KeepSequence         4  /* fenceStatements.raiseToken */
#define OperationOnce        5  /* fenceStatements.recordOperation */
#define ExcludeSameToken     6  /* Writer.readSequence */
#define UnknownTakeOver      7  /* Writer.takeOver */
#define UnseenIsUndecided    8  /* Writer.pendingStatus */
#define OverwrittenIsUnknown 9  /* Writer.pendingStatus */
#define ResendSameBatch      10 /* Writer.resendOrCancel */
#define CancelBySequence     11 /* Writer.resendOrCancel */
#define CancelRefusedResend  12 /* Writer.resendOrCancel */
#define NoSecondTakeover     13 /* writeguard.Identity.CheckTakeover */

INVARIANT(TokensRise);   /* The partition's token never falls. */
INVARIANT(NoOlderWrite); /* Once a takeover has returned, no write applies that has a lower token or was sent before the takeover began. */
INVARIANT(TrueVerdict);  /* Every verdict other than Unknown is true, and stays true. */
INVARIANT(AppliesOnce);  /* No write and no operation applies twice. */
INVARIANT(NoTurns);      /* Once another tenure's batch has followed a tenure's write, no write of that tenure applies again. */
INVARIANT(EndsForRival); /* The fence ends a tenure only if another tenure has its token. */

#ifndef RETAKES
#define RETAKES 0
#endif

#define NONE 255

/* TOKENS has one decimal digit for each writer. */
#define WRITERS         (TOKENS > 99 -> 3 : 2)
#define tokenOf(writer) ((writer == 0 -> TOKENS : (writer == 1 -> TOKENS / 10 : TOKENS / 100)) % 10)

/* Each write has a number, and each batch has an id. */
#define thisWrite   (me * WRITES + writes)
#define writeID     (1 + thisWrite)
#define cancelID    (20 + thisWrite)
#define takeOverID  (40 + 3 * takeovers + me)
#define bitOf(write) (1 << write)

mtype = { Init, Raise, Advance,            /* Requests. */
          Applied, Refused, Unknown,       /* Replies. */
          Plain, Operation, Conditional }; /* Writes. All operations have the same id. */

byte faults = FAULTS;
byte retakes = RETAKES;

/* These have one bit for each write. */
short sent, applied;
short denied;   /* The verdict has said that the write is not applied. */
short excluded; /* A takeover has begun after the write was sent, and has returned. */
byte highestReturned;          /* The highest token whose takeover has returned. */
byte installedBy, notInstalled; /* These have one bit for each writer: the facts, and the verdicts "not applied" of takeovers. */
byte wrote, overtaken;          /* So do these: a write has applied, and another writer's batch has followed it. */

/* ---- Cassandra ---- */

typedef Partition {
	byte fence;     /* 0 stands for null. */
	byte seq, batch;
	byte tag;       /* The writer of the batch, plus one. In the code, the batch's id contains the tag. */
	byte operation  /* The id of the batch that has recorded the operation. */
}
Partition partition;
bool conditionHolds; /* The condition of a Conditional write. It becomes true by itself, as when a row expires. */

typedef Request {
	mtype kind;
	byte writer;
	byte last, batch; /* Only an Advance has the remaining fields. */
	mtype content;    /* It is 0 in an empty batch. */
	byte write
}
Request late[2]; /* The senders of these requests have timed out. */

inline clear(r) { r.kind = 0; r.writer = 0; r.last = 0; r.batch = 0; r.content = 0; r.write = 0 }

inline install(r) {
	require(TokensRise, tokenOf(r.writer) > partition.fence);
	partition.fence = tokenOf(r.writer);
	installedBy = installedBy | bitOf(r.writer);
	require(TrueVerdict, !(installedBy & notInstalled))
}

inline applyWrite(r) {
	require(NoOlderWrite, tokenOf(r.writer) >= highestReturned && !(excluded & bitOf(r.write)));
	require(AppliesOnce, !(applied & bitOf(r.write)) && !(r.content == Operation && partition.operation));
	require(NoTurns, !(overtaken & bitOf(r.writer)));
	wrote = wrote | bitOf(r.writer);
	applied = applied | bitOf(r.write);
	require(TrueVerdict, !(applied & denied));
	partition.operation = (r.content == Operation -> r.batch : partition.operation)
}

#define mayRaise(r)  (partition.fence && (RULE(TakeOverOnlyRaises) -> partition.fence < tokenOf(r.writer) : partition.fence != tokenOf(r.writer)))
#define fenceFits(r) ((partition.fence == tokenOf(r.writer) || !RULE(WriteChecksToken)) && \
	(partition.seq == r.last || !RULE(WriteChecksSequence)) && partition.batch != r.batch)
#define contentFits(r) ((r.content != Operation || !partition.operation || !RULE(OperationOnce)) && (r.content != Conditional || conditionHolds))

/* execute runs one lightweight transaction. */
inline execute(r) {
	reply = Applied;
	if
	:: r.kind == Init && !partition.fence ->
		install(r)
	:: r.kind == Raise && mayRaise(r) ->
		install(r);
		partition.seq = (RULE(KeepSequence) -> partition.seq : 0)
	:: r.kind == Advance && fenceFits(r) && contentFits(r) ->
		partition.seq = r.last + 1;
		partition.batch = r.batch;
		partition.tag = r.writer + 1;
		overtaken = overtaken | (wrote & ~bitOf(r.writer));
		if
		:: r.content -> applyWrite(r)
		:: else
		fi
	:: else ->
		reply = Refused
	fi;
	printf("writer %d, token %d: %e, batch %d if seq = %d: %e\n", r.writer, tokenOf(r.writer), r.kind, r.batch, r.last, reply)
}

inline delay(slot) {
	late[slot].kind = request.kind;
	late[slot].writer = me;
	late[slot].last = request.last;
	late[slot].batch = request.batch;
	late[slot].content = request.content;
	late[slot].write = request.write
}

/* send returns to its caller in the same step, so after a refusal the caller sees the refusing state in partition. */
inline send(what) {
	request.kind = what;
	request.writer = me;
	if
	:: execute(request);
		if
		:: skip
		:: faults ->
			printf("the response is lost\n");
			faults--;
			reply = Unknown
		fi
	:: faults && !late[1].kind -> /* The request applies later, or never. */
		printf("writer %d: %e, batch %d is delayed\n", me, request.kind, request.batch);
		faults--;
		reply = Unknown;
		if
		:: !late[0].kind -> delay(0)
		:: else -> delay(1)
		fi
	fi;
	clear(request)
}

inline advance(id, what) {
	request.last = seq;
	request.batch = id;
	request.content = what;
	request.write = (request.content -> thisWrite : 0);
	send(Advance)
}

/* ---- The writers ---- */

#define token tokenOf(me)

/* The tag of an older token counts as no tag. */
#define tagger    (partition.tag - 1)
#define seesRival (partition.fence == token && partition.tag && tagger != me && tokenOf(tagger) == token)

#define isRival(writer) (writer < WRITERS && writer != me && tokenOf(writer) == token)

inline endTenure() {
	printf("writer %d: the tenure ends\n", me);
	require(EndsForRival, isRival(0) || isRival(1) || isRival(2));
	ended = true;
	goto stop
}

/* checkRefusal is RivalEndsTenure, in writeguard.Identity.CheckRefusal. It only ends a tenure sooner than NoSecondTakeover does.
 * No invariant needs it, so the search tries each refusal with and without it. */
inline checkRefusal() {
	if
	:: reply != Unknown && partition.seq > seq && seesRival -> goal(EndedByRefusal); endTenure()
	:: skip
	fi
}

/* accept and deny give the verdict of a write. Stale, Duplicate and NotApplied all deny that it applies. */
inline accept() {
	printf("writer %d: batch %d is accepted\n", me, batch);
	require(TrueVerdict, applied & bitOf(thisWrite))
}

inline deny() {
	printf("writer %d: batch %d is not applied\n", me, batch);
	denied = denied | bitOf(thisWrite);
	require(TrueVerdict, !(applied & denied))
}

/* Each atomic block is one request, with the decisions that follow from its response. A failed read is repeated, so it changes nothing. */
active [3] proctype Writer() {
	byte me = _pid;
	Request request;
	mtype reply, content;
	byte writes, takeovers, seq, batch;
	short sentBefore;
	bool first, sameToken, cancelling;
	bool tookOver, ended;

start:
	atomic {
		me < WRITERS;
		sentBefore = sent;
		if /* The writer guesses whether the partition has a fence yet. */
		:: first = true
		:: first = false
		fi
	};

takeOver: /* This follows Writer.takeOver. */
	atomic {
		if
		:: first -> send(Init)
		:: else -> send(Raise)
		fi;
		if
		:: reply == Applied && first -> goto ready
		:: reply == Applied && !first -> goto readSequence
		:: reply == Refused && partition.fence > token -> goto stop /* The verdict is Stale. */
		:: reply == Refused && partition.fence == token -> sameToken = RULE(ExcludeSameToken); goto readSequence
		:: reply == Refused && partition.fence < token -> first = !partition.fence; reply = 0; goto takeOver
		:: reply == Unknown -> reply = 0; goto takeOver
		:: reply == Unknown && retakes -> goto stop
		:: reply == Unknown && !RULE(UnknownTakeOver) -> /* The context or the tenure ends, and the verdict is not Unknown. */
			notInstalled = notInstalled | bitOf(me);
			require(TrueVerdict, !(installedBy & notInstalled));
			goto stop
		fi
	};

readSequence:
	reply = 0;
	atomic {
		seq = partition.seq;
		first = false;
		if
		:: seesRival && tookOver && RULE(NoSecondTakeover) -> goal(EndedByTakeOver); endTenure()
		:: else
		fi;
		if
		:: retakes -> goto stop
		:: skip
		fi;
		if
		:: partition.fence > token -> goto stop
		:: partition.fence <= token && (!sameToken || partition.batch == takeOverID) -> goto ready
		:: else
		fi
	};
	atomic {
		advance(takeOverID, 0);
		if
		:: reply == Applied -> goal(SameTokenAgain); seq++
		:: else -> seq = 0; goto readSequence
		fi;
ready:
		printf("writer %d has taken over at seq %d\n", me, seq);
		if
		:: tookOver -> goal(TookOverAgain)
		:: else -> tookOver = (RETAKES > 0)
		fi;
		highestReturned = (token > highestReturned -> token : highestReturned);
		excluded = excluded | sentBefore;
		sentBefore = 0;
		first = false;
		sameToken = false;
		reply = 0
	};

write: /* This follows Writer.send and handleRejection. */
	atomic {
		if
		:: writes < WRITES -> content = Plain
		:: writes < WRITES -> content = CONTENT
		:: retakes -> goto stop
		fi;
		batch = writeID;
		sent = sent | bitOf(thisWrite);
		advance(batch, content);
		checkRefusal();
		if
		:: reply == Applied -> accept(); seq++; goto next
		:: reply == Refused && partition.fence == token && partition.seq == seq -> deny(); goto next /* A duplicate, or a failed condition. */
		:: reply == Refused && (partition.fence != token || partition.seq != seq) -> deny(); goto stop
		:: reply == Unknown -> reply = 0
		:: reply == Unknown && retakes -> goto stop
		fi
	};

resolve: /* This follows resolveOnce, pendingStatus and finishPending. */
	atomic {
		checkRefusal();
		if
		:: partition.batch == batch ->
			accept();
			if
			:: partition.fence == token -> seq++; goto next
			:: else -> goal(AcceptedAfterTakeOver); goto stop
			fi
		:: partition.batch != batch && partition.seq == seq && partition.fence == token ->
			if
			:: RULE(UnseenIsUndecided) -> goto resend
			:: else -> deny(); goto stop
			fi
		:: partition.batch != batch && partition.seq > seq + 1 ->
			if
			:: !RULE(OverwrittenIsUnknown) -> deny(); goto stop
			:: RULE(OverwrittenIsUnknown) && content == Operation -> goto readOperation
			:: else -> goto stop /* The verdict stays Unknown. */
			fi
		:: partition.batch == cancelID && partition.seq == seq + 1 && partition.fence == token -> goto cancelled
		:: else -> deny(); goto stop
		fi
	};

resend: /* This follows resendOrCancel. */
	atomic {
		if /* The writer cancels after three sends, or when its tenure is not Held. */
		:: cancelling = true
		:: skip
		fi;
		if
		:: cancelling && !RULE(CancelBySequence) -> deny(); goto stop
		:: cancelling && RULE(CancelBySequence) -> advance(cancelID, 0)
		:: !cancelling ->
			batch = (RULE(ResendSameBatch) -> batch : 60 + thisWrite);
			advance(batch, content)
		fi;
		if
		:: reply == Applied && cancelling -> goto cancelled
		:: reply == Applied && !cancelling -> accept(); seq++; goto next
		:: reply == Refused && !cancelling && partition.fence == token && partition.seq == seq ->
			if
			:: RULE(CancelRefusedResend) -> cancelling = true
			:: else -> deny(); goto stop
			fi
		:: else
		fi;
		reply = 0;
		if
		:: goto resolve
		:: retakes -> goto stop
		fi
	};

readOperation: /* This follows outcomeFromOperations. */
	atomic {
		if
		:: partition.operation == batch -> goal(AcceptedByOperation); accept()
		:: else -> deny()
		fi;
		goto stop
	};

cancelled:
	atomic {
		goal(Cancelled);
		deny();
		seq++;
next:
		writes++;
		reply = 0;
		content = 0;
		batch = 0;
		cancelling = false;
		goto write
	};

stop: /* The writer has failed, or its caller has dropped it. The tenure can take over again, while its requests are still delayed. */
	atomic {
		writes = (batch -> writes + 1 : writes);
		reply = 0; content = 0; seq = 0; batch = 0; sentBefore = 0; first = false; sameToken = false; cancelling = false;
		if
		:: retakes && !ended -> retakes--; takeovers++; goto start
		:: writes = 0; takeovers = 0; tookOver = false; ended = false /* These resets only merge equal states. */
		fi
	};
	false
}

active proctype Environment() {
	mtype reply;
	do
	:: atomic { late[0].kind -> execute(late[0]); clear(late[0]); reply = 0 }
	:: atomic { late[1].kind -> execute(late[1]); clear(late[1]); reply = 0 }
	:: atomic { CONTENT == Conditional && !conditionHolds -> printf("the condition becomes true\n"); conditionHolds = true }
	od
}
