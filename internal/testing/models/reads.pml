/* Holder's plain reads on three replicas. cassandra.md describes the bounds and the limits.
 *
 * The other models treat a transaction as one step. Here Paxos first decides a write, and its commit then reaches each replica at
 * any later time, or never. Holder reads at QUORUM, so it takes no part in Paxos until it sees an expiry.
 * The code is in holder.go and expiry.go of ownership/lease. */

#include "invariant.pml"

#define QuorumRead     1 /* Store.Peek and Store.PeekSession */
#define BlockingRepair 2 /* Store.HasMonotonicReads */
#define ConfirmExpiry  3 /* Ownership.readConfirmedSession */

/* A result of Holder is no older than any write or result that had returned before the call, and no newer than the decided writes. */
INVARIANT(Linearizable);

/* The resource goes through four phases. A value of the grant's row is a phase too, and a later one has a later timestamp. */
#define VACANT        0
#define FIRST_HOLDER  1
#define VACANT_AGAIN  2 /* The first holder has released the resource, or its session has expired or has a certificate. */
#define SECOND_HOLDER 3

/* These are the two partitions. The session is that of the first holder, and the second holder's stays alive. */
#define GRANT   0
#define SESSION 1

/* These are the values of the session's row. Only the TTL of the first one ends. */
#define OPENED  0
#define RENEWED 1
#define DEAD    2
#define hasExpired(value, isLate) (value == OPENED && isLate)

byte decided[2];
byte replicas[6];
byte decidedPhase, returnedPhase;
bool wasRenewed, afterTTL, isConfirmed;

#define stored(partition, replica) replicas[3 * partition + replica]
#define has(partition, replica)    (stored(partition, replica) == decided[partition])
#define onQuorum(partition)        (has(partition, 0) + has(partition, 1) + has(partition, 2) >= 2)
#define later(a, b)                (a > b -> a : b)

/* A commit can also be overtaken by a later one, so a replica can receive any value that was decided. */
active proctype Commits() {
	byte partition, replica;
	do
	:: atomic {
			select (partition : GRANT .. SESSION);
			select (replica : 0 .. 2);
			if
			:: stored(partition, replica) = decided[partition]
			:: partition == GRANT && decided[GRANT] > FIRST_HOLDER -> stored(GRANT, replica) = later(stored(GRANT, replica), FIRST_HOLDER)
			:: partition == GRANT && decided[GRANT] > VACANT_AGAIN && decided[SESSION] != DEAD ->
				stored(GRANT, replica) = later(stored(GRANT, replica), VACANT_AGAIN)
			:: partition == SESSION && wasRenewed -> stored(SESSION, replica) = later(stored(SESSION, replica), RENEWED)
			fi;
			printf("replica %d of partition %d stores %d\n", replica, partition, stored(partition, replica));
			partition = 0;
			replica = 0
		}
	od
}

/* read asks two replicas at different times. Before it returns, read repair writes the newer value to both. */
inline read(partition) {
	atomic {
		select (first : 0 .. 2);
		value = stored(partition, first)
	};
	atomic {
		if
		:: RULE(QuorumRead) -> second = (first + 1) % 3
		:: RULE(QuorumRead) -> second = (first + 2) % 3
		:: else -> second = first
		fi;
		value = later(value, stored(partition, second))
	};
	atomic {
		if
		:: RULE(BlockingRepair) ->
			stored(partition, first) = later(stored(partition, first), value);
			stored(partition, second) = later(stored(partition, second), value)
		:: else
		fi;
		printf("process %d reads %d from replicas %d and %d of partition %d\n", _pid, value, first, second, partition);
		first = 0;
		second = 0
	}
}

/* A SERIAL read completes the decided write on a quorum, and returns it. */
inline readSerially(partition) {
	atomic {
		select (first : 0 .. 2);
		second = (first + 1) % 3;
		value = decided[partition];
		isConfirmed = isConfirmed || hasExpired(value, afterTTL);
		stored(partition, first) = value;
		stored(partition, second) = value;
		printf("process %d reads %d from partition %d at SERIAL\n", _pid, value, partition);
		first = 0;
		second = 0
	}
}

/* Paxos decides a write only after a quorum has the partition's previous one. The write returns once a quorum has it, or times out. */
inline write(partition, newValue, phase) {
	atomic {
		onQuorum(partition);
		decided[partition] = newValue;
		decidedPhase = phase;
		printf("phase %d is decided\n", phase)
	};
	if
	:: atomic {
			onQuorum(partition);
			returnedPhase = later(returnedPhase, phase);
			printf("the write of phase %d returns\n", phase)
		}
	:: skip
	fi
}

/* A claimant that has seen the grant writes the certificate, and reads it back. */
inline certify() {
	write(SESSION, DEAD, VACANT_AGAIN);
	read(SESSION);
	value == DEAD
}

active proctype Writers() {
	byte first, second, value;

#if EXPIRY
	atomic { /* The first holder has its grant on all replicas. It may send a renewal, and then crashes. */
		for (first : 0 .. 2) { stored(GRANT, first) = FIRST_HOLDER };
		first = 0;
		decided[GRANT] = FIRST_HOLDER;
		decidedPhase = FIRST_HOLDER;
		returnedPhase = FIRST_HOLDER;
		if
		:: decided[SESSION] = RENEWED; wasRenewed = true; printf("the renewal is decided\n")
		:: skip
		fi
	};
	atomic {
		afterTTL = true;
		printf("the first TTL ends\n");
		if
		:: !wasRenewed -> decidedPhase = VACANT_AGAIN; returnedPhase = VACANT_AGAIN
		:: else
		fi
	};
	certify();
#else
	write(GRANT, FIRST_HOLDER, FIRST_HOLDER);
	if
	:: write(GRANT, VACANT_AGAIN, VACANT_AGAIN)
	:: read(GRANT);
		value == FIRST_HOLDER;
		certify()
	fi;
#endif
	value = 0;
	write(GRANT, SECOND_HOLDER, SECOND_HOLDER);
	false
}

/* This follows Ownership.holder. Each asker calls it again and again. */
active [ASKERS] proctype Asker() {
	byte first, second, value, oldest;
	bool isLate;

call:
	oldest = returnedPhase;
	read(GRANT);
	if
	:: value == FIRST_HOLDER ->
		isLate = afterTTL; /* A coordinator judges TTLs by the time at which the request has arrived. */
		read(SESSION);
		if
		:: hasExpired(value, isLate) && RULE(ConfirmExpiry) ->
			if
			:: readSerially(SESSION);
				if
				:: value == RENEWED -> goal(CompletedRenewal)
				:: else
				fi
			:: isConfirmed /* The code reuses a confirmation within a process, and for one TTL. The model does so anywhere. */
			fi
		:: else
		fi;
		if
		:: atomic { value != DEAD && !hasExpired(value, isLate) -> value = FIRST_HOLDER; isLate = false }
		:: atomic { value == DEAD || hasExpired(value, isLate) -> isLate = false };
			read(GRANT);
			value = (value == SECOND_HOLDER -> SECOND_HOLDER : VACANT_AGAIN)
		fi
	:: else
	fi;
	atomic {
		printf("process %d: Holder returns phase %d\n", _pid, value);
		require(Linearizable, value >= oldest && value <= decidedPhase);
		if
		:: value > returnedPhase -> goal(SawUnfinishedWrite)
		:: value == SECOND_HOLDER && decided[SESSION] == DEAD -> goal(SawTakeover)
		:: else
		fi;
		returnedPhase = later(returnedPhase, value);
		value = 0;
		oldest = 0
	};
	goto call
}
