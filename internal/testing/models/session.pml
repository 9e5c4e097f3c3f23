/* A session on Cassandra: its TTL, its renewals and its death certificate. cassandra.md describes the bounds and the limits.
 *
 * One owner has a session with one grant. A claimant waits until it may take that grant over, and an operator can revoke
 * the session by force. The code is in ownership/lease, and the statements are in cassandra/internal/leasestore. */

#include "invariant.pml"

#define SubtractSkew         1 /* Timing.Usable */
#define SubtractGranularity  2 /* Timing.Usable */
#define FreshSessionID       3 /* openSession */
#define OpenCountsFromSend   4 /* openSession */
#define RenewalCountsFromSend 5 /* renewal.apply */
#define RenewalChecksSeq     6 /* statements.renew */
#define RefusalResolvesNothing 7 /* renewal.await */
#define Certificate          8 /* certifyDeath */
#define CertificateChecksSeq 9 /* statements.kill */
#define CertificateStopsRenewal 10 /* statements.kill and statements.renew */
#define ForcedWait           11 /* RevokeForce */
#define EndAfterWork         12 /* Ownership.close */
#define RevokeCertifies      13 /* Ownership.revoke */
#define CountsFromFirstRequest 14 /* renewal.mayApply */

INVARIANT(OneHolder);   /* Once the claimant may take over, the owner's tenure is never Held. */
INVARIANT(TrueVerdict); /* A renewal whose outcome is resolved has that outcome. None applies after RevokeForce has ended the session. */

/* The unit of time is a tick. */
#define TTL         3
#define GRANULARITY 1
#define SKEW        1
#define USABLE      (TTL - RULE(SubtractGranularity) * GRANULARITY - RULE(SubtractSkew) * SKEW)

#define NONE 255

/* A request with this send time can have any earlier reading of the clock. That includes the true ones, and needs fewer states. */
#define ANY_TIME 0

mtype = { Open, Renew, Kill, End,       /* requests */
          Applied, Refused, Unknown }; /* replies */

byte now;
byte faults = FAULTS;

/* ---- Cassandra ---- */

typedef Session {
	byte seq = NONE;
	byte expires;         /* The first reading of a server's clock at which seq has expired. */
	bool dead;            /* The row is a death certificate, which never expires. */
	byte wait, certified  /* The certificate's wait, and the reading of the clock that its TTL counts from. */
}
Session sessions[2];

typedef Request {
	mtype kind;
	byte id;
	byte expected; /* The seq in the condition. NONE stands for null. */
	byte wait;     /* Only a Kill has one. */
	byte sent
}
Request late[2]; /* The senders of these requests have timed out. */

/* What a read or a refusal shows. */
typedef View { byte seq; bool dead; byte waitLeft }

/* The response to a renewal that the owner has sent again meanwhile. It can arrive at any time, until that renewal has ended. */
typedef Response { mtype reply; byte seq; bool dead }
Response slow;
byte renewing = NONE; /* The seq from which the owner renews. */

byte lastAppliedSeq, deniedSeq; /* These record the facts and the verdicts for TrueVerdict. */
bool revoked;                   /* RevokeForce has returned nil. */

#define stored(r)        sessions[r.id]
#define liveSeq(session) (clock < sessions[session].expires -> sessions[session].seq : NONE)

/* A server reads its clock once, when it starts on a request. That can be any time since the send, and its clock can be ahead. */
inline readClock(r) { select (clock : r.sent .. now + SKEW) }

inline writeSeq(r, value) {
	stored(r).seq = value;
	stored(r).expires = clock + TTL;
	if
	:: stored(r).expires = stored(r).expires - GRANULARITY /* The server truncates the time to seconds. */
	:: skip
	fi
}

#define stopsRenewal(r) (stored(r).dead && RULE(CertificateStopsRenewal))

/* execute runs one lightweight transaction. */
inline execute(r) {
	readClock(r);
	reply = Applied;
	if
	:: r.kind == Open && liveSeq(r.id) == NONE && !stored(r).dead ->
		writeSeq(r, 0)
	:: r.kind == Renew && (liveSeq(r.id) == r.expected || !RULE(RenewalChecksSeq)) && !stopsRenewal(r) ->
		writeSeq(r, r.expected + 1);
		lastAppliedSeq = r.expected + 1;
		require(TrueVerdict, deniedSeq != lastAppliedSeq && !revoked)
	:: r.kind == Kill && (liveSeq(r.id) == r.expected || !RULE(CertificateChecksSeq)) && !stored(r).dead ->
		stored(r).dead = true;
		if
		:: RULE(CertificateStopsRenewal) -> stored(r).seq = NONE; stored(r).expires = 0
		:: else
		fi;
		stored(r).wait = r.wait;
		stored(r).certified = (r.wait -> clock : 0);
		if /* The server truncates this time too. */
		:: stored(r).certified >= GRANULARITY -> stored(r).certified = stored(r).certified - GRANULARITY
		:: skip
		fi
	:: r.kind == End && liveSeq(r.id) == r.expected && !stored(r).dead ->
		stored(r).seq = NONE;
		stored(r).expires = 0
	:: else ->
		reply = Refused
	fi;
	printf("%d: %e of session %d if seq = %d, sent at %d, server's clock %d: %e\n", now, r.kind, r.id, r.expected, r.sent, clock, reply)
}

inline clear(r) { r.kind = 0; r.id = 0; r.expected = 0; r.wait = 0; r.sent = 0 }

inline showRow(session) {
	view.dead = sessions[session].dead;
	view.seq = (view.dead -> NONE : liveSeq(session));
	view.waitLeft = sessions[session].wait
}

/* forget resets variables that have no further use. That only merges equal states. */
inline forget() { reply = 0; view.seq = 0; view.dead = false; view.waitLeft = 0 }

inline forgetSlow() { slow.reply = 0; slow.seq = 0; slow.dead = false }

/* loseOrDelayResponse follows the execution of a request whose sender has stopped waiting for it. */
inline loseOrDelayResponse(r) {
	if
	:: r.kind == Renew && r.expected == renewing ->
		slow.reply = reply;
		slow.dead = reply == Refused && stored(r).dead;
		slow.seq = (reply == Applied -> 0 : (slow.dead -> NONE : liveSeq(r.id)))
	:: skip
	fi
}

inline delay(slot) {
	late[slot].kind = request.kind;
	late[slot].id = request.id;
	late[slot].expected = request.expected;
	late[slot].wait = request.wait;
	late[slot].sent = request.sent
}

/* prepare takes the send time. Any time can pass before the server's step. */
inline prepare(what, session, seq) {
	forget();
	request.kind = what;
	request.id = session;
	request.expected = seq;
	request.sent = now
}

inline send() {
	if
	:: execute(request);
		if
		:: reply == Refused -> showRow(request.id)
		:: reply == Applied
		:: faults ->
			printf("%d: the response is lost or late\n", now);
			loseOrDelayResponse(request);
			faults--;
			reply = Unknown
		fi
	:: faults && !late[1].kind -> /* The request applies later, or never. */
		printf("%d: %e is delayed\n", now, request.kind);
		faults--;
		reply = Unknown;
		if
		:: !late[0].kind -> delay(0)
		:: else -> delay(1)
		fi
	fi;
	clock = 0;
	clear(request)
}

/* read is a SERIAL read. It may have started at any earlier time. It computes a certificate's remaining wait as
 * certificateAge and Session.WaitLeft do. */
#define certainAge(session) (clock - sessions[session].certified - GRANULARITY - SKEW)
inline read(session) {
	forget();
	select (clock : 0 .. now + SKEW);
	showRow(session);
	if
	:: certainAge(session) >= view.waitLeft -> view.waitLeft = 0
	:: certainAge(session) > 0 && certainAge(session) < view.waitLeft -> view.waitLeft = view.waitLeft - certainAge(session)
	:: else
	fi;
	printf("%d: read of session %d, server's clock %d: seq %d, dead %d\n", now, session, clock, view.seq, view.dead);
	clock = 0
}

active proctype Cassandra() {
	mtype reply;
	byte clock;
	do
	:: d_step { now < TICKS -> now++ }
	:: atomic { late[0].kind -> execute(late[0]); loseOrDelayResponse(late[0]); clear(late[0]); reply = 0; clock = 0 }
	:: atomic { late[1].kind -> execute(late[1]); loseOrDelayResponse(late[1]); clear(late[1]); reply = 0; clock = 0 }
	od
}

/* ---- The processes ---- */

byte granted = NONE; /* The session that the grant names. */
bool working;        /* The owner's tenure is Held, or draining, until the safe deadline. */
byte safe;           /* The safe deadline. */
bool takenOver;

#define held (working && now < safe)

inline extendDeadline(from) {
	safe = (from + USABLE > safe -> from + USABLE : safe);
	printf("%d: the owner's safe deadline is %d\n", now, safe);
	require(OneHolder, !(held && takenOver))
}

active proctype Owner() {
	Request request;
	View view;
	mtype reply;
	byte clock, id, seq, firstSent;
	bool retried, wasUnknown;

open: /* This follows openSession. */
	atomic {
		firstSent = now;
		prepare(Open, id, NONE)
	};
	atomic { send() };
	if
	:: atomic { reply == Unknown -> read(id) }
	:: skip /* No read is necessary, or the read fails. */
	fi;
	atomic {
		firstSent = (RULE(OpenCountsFromSend) -> firstSent : now);
		if
		:: (reply == Applied || !reply && view.seq != NONE) && now < firstSent + USABLE ->
			granted = id;
			working = true;
			extendDeadline(firstSent)
		:: else ->
			forget();
			firstSent = 0;
			!retried; /* The model has two attempts. */
			retried = true;
			id = RULE(FreshSessionID);
			goto open
		fi;
		firstSent = 0;
		retried = false;
		forget()
	};

idle:
	if
	:: atomic { seq < RENEWALS -> firstSent = now; renewing = seq; prepare(Renew, id, seq) }
	:: goto close
	fi;

renew: /* This follows renewOnce. */
	atomic { send() };
	if
	:: atomic { reply == Unknown -> wasUnknown = true; read(id) }
	:: atomic { reply == Unknown -> wasUnknown = true; view.seq = seq } /* There is no response or no read, or the read fails. */
	:: atomic { reply == Unknown && slow.reply ->
		printf("%d: a late response arrives\n", now);
		wasUnknown = true;
		reply = slow.reply;
		view.seq = slow.seq;
		view.dead = slow.dead;
		forgetSlow();
		if
		:: reply == Applied && now < firstSent + USABLE -> goal(RenewedByLateResponse)
		:: else
		fi
	}
	:: reply != Unknown
	fi;
	atomic {
		if
		:: reply == Applied || view.seq == seq + 1 ->
			seq++;
			require(TrueVerdict, lastAppliedSeq == seq);
			firstSent = (RULE(RenewalCountsFromSend) -> firstSent : now);
			extendDeadline(firstSent);
			if
			:: held && wasUnknown -> goal(HeldAfterUnknownRenewal)
			:: else
			fi;
			wasUnknown = false;
			firstSent = 0;
			renewing = NONE;
			forgetSlow();
			forget();
			goto idle
		:: reply != Applied && view.seq == seq ->
			if
			:: firstSent = (RULE(CountsFromFirstRequest) -> firstSent : now); prepare(Renew, id, seq); goto renew
			:: forget(); firstSent = 0; renewing = NONE; forgetSlow(); goto close
			fi
		:: else -> /* The session is dead or has expired. An unanswered request may have applied before, or may apply later. */
			working = false;
			if
			:: wasUnknown && !RULE(RefusalResolvesNothing) ->
				deniedSeq = seq + 1;
				require(TrueVerdict, deniedSeq != lastAppliedSeq)
			:: else
			fi;
			goto stop
		fi
	};

close: /* If the work does not end, Close only stops the renewals, as a pause does. */
	atomic {
		working = !RULE(EndAfterWork);
		if
		:: prepare(End, id, seq)
		:: wasUnknown -> prepare(End, id, seq + 1)
		fi;
		request.sent = ANY_TIME;
		send();
stop:
		renewing = NONE;
		forgetSlow();
		forget();
		firstSent = 0;
		wasUnknown = false;
		safe = (working -> safe : 0)
	};
	false
}

/* The claimant follows certifyDeath. It reads again after any reply but Applied, as another claimant would. */
active proctype Claimant() {
	Request request;
	View view;
	mtype reply;
	byte clock, ready;

check:
	atomic {
		granted != NONE;
		read(granted);
		if
		:: view.seq != NONE -> forget(); goto check
		:: view.dead || view.seq == NONE && !RULE(Certificate) -> goto wait
		:: else ->
			prepare(Kill, granted, NONE);
			request.sent = ANY_TIME
		fi
	};
	atomic {
		send();
		if
		:: reply != Applied && !view.dead -> forget(); goto check
		:: else
		fi;
wait:
		ready = (view.waitLeft -> now + view.waitLeft : 0);
		forget()
	};
	atomic {
		now >= ready;
		printf("%d: the claimant takes over\n", now);
		ready = 0;
		takenOver = true;
		require(OneHolder, !held);
		if
		:: sessions[granted].wait -> goal(TakeoverAfterForce)
		:: lastAppliedSeq == RENEWALS -> goal(TakeoverAfterRenewals)
		:: else
		fi
	};
	false
}

/* The operator calls RevokeForce. */
active [FORCE] proctype Operator() {
	Request request;
	View view;
	mtype reply;
	byte clock, seq;

	atomic {
		granted != NONE;
		read(granted);
		seq = view.seq;
		forget();
		revoked = seq == NONE && !RULE(RevokeCertifies);
		prepare(Kill, granted, seq);
		request.wait = (seq != NONE && RULE(ForcedWait) -> TTL + SKEW : 0);
		seq = 0
	};
	atomic {
		!revoked;
		send();
		revoked = reply == Applied || view.dead;
		forget()
	};
	false
}
