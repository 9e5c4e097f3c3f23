/* Claims and releases of one resource on Cassandra. cassandra.md describes the bounds and the limits.
 *
 * Time only enters the tokens. The model relies on the result of session.pml: a session whose grants may be taken over has passed
 * its safe deadline for good. The code is in ownership/lease, and the statements are in cassandra/internal/leasestore. */

#include "invariant.pml"

#define ClaimChecksFence     1  /* statements.fence */
#define ClaimChecksRow       2  /* statements.take */
#define FenceBeforeRows      3  /* Store.readBucket */
#define ReadBackByAttempt    4  /* claimer.readBack */
#define UnmovedFenceIsOpen   5  /* claimer.resolve */
#define ResendSameAttempt    6  /* claimer.resend */
#define MoveFence            7  /* claimer.resolve */
#define DenyOnlyBeforeDeadline 8 /* claimer.neverApplies, claimer.rivalHasWon */
#define UndoClaim            9  /* claimer.abandon */
#define ReleaseChecksAttempt 10 /* statements.freeRow */
#define ReleaseReadsBack     11 /* Ownership.releaseRows */
#define ReleaseAfterWork     12 /* Tenure.maybeFree */
#define UndoAllRows          13 /* claimer.undo */
#define RivalHasWon          14 /* claimer.rivalHasWon */
#define TokenAboveFence      15 /* Ownership.nextToken */
#define TokenFromTime        16 /* Ownership.nextToken */
#define TimeIsBounded        17 /* Store.TokenTime */

INVARIANT(TokensRise);        /* Each grant has a higher token than all before it that are not lost. */
INVARIANT(TokensSurviveLoss); /* Its token is also above the lost ones, unless its claim is outdated. */

/* These hold only until a loss. */
INVARIANT(OneHolder);   /* Two tenures are never Held at once. */
INVARIANT(TrueVerdict); /* A claim that is reported as applied or not applied has that outcome. */
INVARIANT(NoOrphan);    /* Each grant has a process that will release it, because nobody else removes a live session's grant. */

#ifndef LEAP
#define LEAP 0
#endif
#ifndef LOSS
#define LOSS 0
#endif
#ifndef OLD_RELEASE
#define OLD_RELEASE 0
#endif

#define FREE 0
#define max(a, b) (a > b -> a : b)
#define attemptOf(process, n) (1 + process * ATTEMPTS + n)
#define ownerOf(attempt)      ((attempt - 1) / ATTEMPTS)

mtype = { Claim, Raise, Release,       /* Requests. Raise is a claim without rows. */
          Applied, Refused, Unknown }; /* Replies. */

byte faults = FAULTS;
byte deaths = DEATHS;
byte neighbours = NEIGHBOURS;

bool dead[PROCESSES];         /* The process's session has a certificate, and any wait has passed. */
bool working[PROCESSES];
byte responsible[PROCESSES];  /* The attempt that the process holds, resolves or releases. */
byte lastToken;               /* The last one that is not lost. */
short applied, denied;        /* One bit for each attempt: the facts, and the verdicts "not applied". */

/* Only a scenario with LOSS uses these. */
bool lost;
byte now = LEAP;  /* The true time. Each write of the fence takes one tick. */
byte lastGrantAt; /* The time of the last grant before the loss. */
byte highestToken;
short built;      /* One bit for each attempt. */
short outdated;   /* These claims were built before lastGrantAt, or with an earlier time, or by the old release. */

#define held(process) (working[process] && !dead[process])
#define bitOf(attempt) (1 << attempt)

/* ---- Cassandra ---- */

typedef Bucket { byte fence, attempt }
Bucket bucket;
Bucket completed; /* The state without a transaction that is still in flight. */
byte rowToken, completedRowToken; /* The token in the resource's row, in those two states. */

Bucket backup; /* The state to which a loss returns. It is empty at first. */
byte backupRowToken, backupLastToken;

typedef Request {
	mtype kind;
	byte fence;  /* The expected fence. */
	byte token;  /* The token that a Claim asks for. */
	byte over;   /* The expected attempt in the row. */
	byte attempt
}
Request late[2]; /* The senders of these requests have timed out. */

inline copy(to, from) {
	to.fence = from.fence;
	to.attempt = from.attempt
}

inline clear(r) { r.kind = 0; r.fence = 0; r.token = 0; r.over = 0; r.attempt = 0 }

/* Each round of Paxos first completes the transaction before it. */
inline complete() { copy(completed, bucket); completedRowToken = rowToken }

inline checkOrphan() { require(NoOrphan, lost || bucket.attempt == FREE || responsible[ownerOf(bucket.attempt)] == bucket.attempt) }

inline setFence(value) { bucket.fence = value; now = now + LOSS }

inline checkToken(r) {
	require(TokensRise, r.token > lastToken);
	lastToken = r.token;
	if
	:: LOSS && !lost -> lastGrantAt = now; outdated = built
	:: lost && r.token > highestToken -> goal(HigherTokenAfterLoss)
	:: lost && r.token <= highestToken -> require(TokensSurviveLoss, outdated & bitOf(r.attempt)); goal(OutdatedClaimGetsLowToken)
	:: else
	fi;
	highestToken = (LOSS -> max(highestToken, r.token) : 0)
}

#define fenceFits(r) (bucket.fence == r.fence || !RULE(ClaimChecksFence))
#define rowFits(r)   (bucket.attempt == r.over || !RULE(ClaimChecksRow))

/* execute runs one lightweight transaction. */
inline execute(r) {
	complete();
	reply = Applied;
	if
	:: r.kind == Claim && fenceFits(r) && rowFits(r) ->
		setFence(r.token);
		bucket.attempt = r.attempt;
		rowToken = r.token;
		checkToken(r);
		applied = applied | bitOf(r.attempt);
		require(TrueVerdict, lost || !(applied & denied));
		checkOrphan()
	:: r.kind == Raise && fenceFits(r) ->
		setFence(r.fence + 1)
	:: r.kind == Release && (bucket.attempt == r.attempt || !RULE(ReleaseChecksAttempt)) ->
		bucket.attempt = FREE;
		rowToken = 0
	:: else ->
		reply = Refused
	fi;
	printf("%e of attempt %d over %d, if fence = %d: %e\n", r.kind, r.attempt, r.over, r.fence, reply)
}

inline delay(slot) {
	late[slot].kind = what;
	late[slot].fence = request.fence;
	late[slot].token = (what == Claim -> request.token : 0);
	late[slot].over = request.over;
	late[slot].attempt = request.attempt
}

inline send(kindOfRequest) {
	what = kindOfRequest;
	request.kind = what;
	if
	:: execute(request);
		if
		:: complete()
		:: faults ->
			printf("the response is lost\n");
			faults--;
			reply = Unknown
		fi
	:: faults && !late[1].kind -> /* The request applies later, or never. */
		printf("%e of attempt %d is delayed\n", what, request.attempt);
		faults--;
		reply = Unknown;
		if
		:: !late[0].kind -> delay(0)
		:: else -> delay(1)
		fi
	fi;
	what = 0;
	request.kind = 0
}

/* A SERIAL read completes the transaction in flight. A QUORUM read may or may not see that one. */
inline read(isSerial, readsFence) {
	if
	:: isSerial -> complete()
	:: else
	fi;
	if
	:: readsFence -> view.fence = completed.fence
	:: readsFence -> view.fence = bucket.fence
	:: !readsFence -> view.attempt = completed.attempt
	:: !readsFence -> view.attempt = bucket.attempt
	fi;
	printf("process %d reads; it now has fence %d and attempt %d\n", me, view.fence, view.attempt)
}

/* readBucket takes two requests. A failed read is repeated, so it changes nothing. */
inline readBucket(isSerial) {
	atomic {
		reply = 0;
		view.fence = 0;
		view.attempt = FREE;
		read(isSerial, RULE(FenceBeforeRows))
	};
	atomic { read(isSerial, !RULE(FenceBeforeRows)) }
}

/* ---- The processes ---- */

/* Without the rule, the read-back compares owners' names. All processes have the same name here, as after a restart. */
#define isOurs (RULE(ReadBackByAttempt) -> view.attempt == request.attempt : view.attempt != FREE)

/* A claim can include further resources, whose rows a later request reads. They show a claim that has applied since readBucket. */
#define laterRowIsOurs (applied & bitOf(request.attempt))

#define isOldRelease   (OLD_RELEASE && me == 0)
#define beforeDeadline (!dead[me] || !RULE(DenyOnlyBeforeDeadline))
#define neverApplies   ((view.fence != request.fence || !RULE(UnmovedFenceIsOpen)) && beforeDeadline)

/* These conditions are what a QUORUM read of the row can show. Without the rule, any other holder would deny a claim. */
#define peekShowsOurs (bucket.attempt == request.attempt || completed.attempt == request.attempt)
#define hasWon(its) (isOldRelease -> its == request.token : (its > request.fence || !RULE(RivalHasWon)) && beforeDeadline)
#define isRival(holder, its) (holder != FREE && holder != request.attempt && hasWon(its))
#define peekShowsRival (isRival(bucket.attempt, rowToken) || isRival(completed.attempt, completedRowToken))

inline deny() {
	printf("process %d: attempt %d was not applied\n", me, request.attempt);
	denied = denied | bitOf(request.attempt);
	require(TrueVerdict, lost || !(applied & denied));
	responsible[me] = FREE;
	clear(request);
	reply = 0
}

inline newAttempt() {
	request.attempt = attemptOf(me, attempts);
	responsible[me] = request.attempt;
	attempts++
}

/* chooseToken reads both clocks anew, so each can have stepped either way. It chooses the slower one, and the other shows any later time.
 *
 * Without LOSS nothing is assumed of the clocks. With it, they are never both ahead, and after the loss neither is behind lastGrantAt. */
inline chooseToken() {
	time = (lost -> lastGrantAt : 0);
	do
	:: LOSS && time < now -> time++
	:: !LOSS && LEAP && time < request.fence + LEAP -> time++
	:: break
	od;
	if
	:: LOSS ->
		built = built | bitOf(request.attempt);
		outdated = outdated | (time < lastGrantAt || isOldRelease -> bitOf(request.attempt) : 0)
	:: else
	fi;
	if
	:: !RULE(TimeIsBounded) -> time = now + 10 /* The faster clock counts, and it is far ahead. */
	:: skip
	fi;
	if
	:: isOldRelease || !RULE(TokenFromTime) -> request.token = request.fence + 1
	:: !isOldRelease && !RULE(TokenAboveFence) -> request.token = time + 1
	:: else -> request.token = max(request.fence, time) + 1
	fi;
	printf("process %d: attempt %d has time %d, and asks for token %d\n", me, request.attempt, time, request.token);
	time = 0
}

/* Each process has one session. It can go on sending after that session is dead, or stop as in a pause. */
active [PROCESSES] proctype Process() {
	byte me = _pid;
	Request request;
	Bucket view; /* The process's cache of the bucket. */
	mtype what, reply;
	byte attempts, other, time;

refresh: /* This follows claimer.run. */
	attempts < ATTEMPTS;
	if
	:: readBucket(false)
	:: readBucket(true)
	fi;

claim:
	if
	:: goto refresh /* The resource is held, or the cache has been evicted. */
	:: atomic { view.fence != bucket.fence -> view.fence = bucket.fence; goto claim } /* A call for another resource updates the cache. */
	:: atomic {
			attempts < ATTEMPTS && (view.attempt == FREE || ownerOf(view.attempt) != me && dead[ownerOf(view.attempt)]) ->
			request.fence = view.fence;
			request.over = view.attempt;
			newAttempt();
			chooseToken();
			view.fence = 0;
			view.attempt = FREE
		}
	fi;
	atomic {
		send(Claim);
		if
		:: reply == Applied -> goto granted
		:: reply == Refused -> copy(view, bucket); deny(); goto claim
		:: reply == Unknown -> goto resolve
		:: reply == Unknown -> goto undo /* The caller's context has ended. It can also end during resolve. */
		fi
	};

resolve: /* A plain read comes first. It decides in two cases, and a claim may be sent again whatever else it shows. */
	if
	:: atomic { peekShowsOurs -> goto granted }
	:: atomic { peekShowsRival -> goal(DeniedByPlainRead); deny(); goto refresh }
	:: atomic { reply = 0; view.fence = 0; view.attempt = FREE; goto resend }
	:: readBucket(true)
	fi;
	atomic {
		if
		:: laterRowIsOurs -> goto granted
		:: skip /* The claim has no further resource. */
		fi;
		if
		:: isOurs -> goto granted
		:: !isOurs && neverApplies -> deny(); goto claim
		:: !isOurs && !neverApplies && view.fence != request.fence -> goto resolve
		:: else
		fi;
		view.fence = 0;
		view.attempt = FREE;
		if
		:: !RULE(ResendSameAttempt) && attempts < ATTEMPTS -> newAttempt()
		:: else
		fi
	};
resend:
	atomic {
		send(Claim);
		if
		:: reply == Applied -> goto granted
		:: reply == Unknown -> goto resolve
		:: reply == Unknown -> goto undo
		:: reply == Refused && !RULE(MoveFence) -> deny(); goto refresh
		:: reply == Refused && RULE(MoveFence)
		fi
	};
	atomic {
		send(Raise);
		if
		:: reply == Applied -> goal(DeniedByMovedFence); deny(); goto refresh
		:: reply != Applied -> goto resolve
		:: reply != Applied -> goto undo
		fi
	};

undo:
	atomic {
		if
		:: !RULE(UndoClaim) -> responsible[me] = FREE; checkOrphan(); goto refresh
		:: else
		fi;
		if
		:: peekShowsOurs -> goto release
		:: peekShowsRival -> deny(); goto refresh
		:: send(Raise)
		:: reply = 0 /* The next attempt is not due. */
		fi;
		if
		:: reply == Applied -> deny(); goto refresh
		:: else
		fi
	};
	readBucket(true);
	atomic {
		if
		:: laterRowIsOurs && RULE(UndoAllRows) -> goto release
		:: laterRowIsOurs && !RULE(UndoAllRows) && !isOurs -> goto released
		:: skip /* The claim has no further resource. */
		fi;
		if
		:: isOurs -> goal(UndoneClaim); goto release
		:: !isOurs && neverApplies -> deny(); goto refresh
		:: else -> goto undo
		fi
	};

granted:
	atomic {
		printf("process %d holds attempt %d\n", me, request.attempt);
		require(TrueVerdict, lost || applied & bitOf(request.attempt));
		for (other : 0 .. PROCESSES - 1) {
			require(OneHolder, lost || !held(other) || dead[me])
		}
		if
		:: request.over != FREE -> goal(Takeover)
		:: else
		fi;
		other = 0;
		reply = 0;
		working[me] = true;
		view.fence = request.token
	};
	working[me] = !RULE(ReleaseAfterWork);

release: /* This follows releaseRows. */
	atomic {
		request.fence = 0;
		request.token = 0;
		request.over = FREE;
		send(Release);
		if
		:: reply == Applied -> view.attempt = FREE; goto released
		:: reply != Applied && !RULE(ReleaseReadsBack) -> goto released
		:: else
		fi
	};
	readBucket(true);
	atomic {
		if
		:: view.attempt != FREE && ownerOf(view.attempt) == me -> goto release
		:: else
		fi;
released:
		responsible[me] = FREE;
		checkOrphan();
		clear(request);
		reply = 0;
		goto claim
	}
}

active proctype Environment() {
	mtype reply;
	byte process;
	do
	:: atomic { late[0].kind -> execute(late[0]); clear(late[0]); reply = 0 }
	:: atomic { late[1].kind -> execute(late[1]); clear(late[1]); reply = 0 }
	:: atomic {
			neighbours ->
			printf("another resource of the bucket is claimed\n");
			neighbours--;
			setFence(bucket.fence + 1);
			complete()
		}
	:: atomic {
			deaths ->
			deaths--;
			select (process : 0 .. PROCESSES - 1);
			printf("the session of process %d is dead\n", process);
			dead[process] = true;
			process = 0
		}
	:: atomic {
			LOSS && !lost ->
			printf("a backup has fence %d and attempt %d\n", bucket.fence, bucket.attempt);
			copy(backup, bucket);
			backupRowToken = rowToken;
			backupLastToken = lastToken
		}
	:: atomic {
			LOSS && !lost ->
			printf("the bucket returns to fence %d and attempt %d\n", backup.fence, backup.attempt);
			lost = true;
			copy(bucket, backup);
			rowToken = backupRowToken;
			lastToken = backupLastToken;
			complete();
			backup.fence = 0; backup.attempt = FREE; backupRowToken = 0; backupLastToken = 0
		}
	od
}
