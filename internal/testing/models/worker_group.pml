/* The consumer group, the members' tenures, and the start of their work. The code is in slotgroup and in fetch/start.go. */

byte moves = MOVES; /* The number of rebalances that can still happen. */
byte owner[2];      /* The member to which the group assigns each partition. */
byte claimed;       /* The number of tenures so far. */
byte heldTenures[4] = NONE;

#define heldTenure(member, partition) heldTenures[2 * member + partition]
#define self tenures[me]

/* The first two tenures start their work at offset 0. They skip the takeover of the id and the read of the offset. */
inline claim(wanted) {
	printf("member %d claims partition %d as tenure %d\n", owner[wanted], wanted, claimed);
	tenures[claimed].member = owner[wanted];
	tenures[claimed].partition = wanted;
	tenures[claimed].generation = generation;
	tenures[claimed].held = true;
	tenures[claimed].assigned = true;
	tenures[claimed].work = (claimed < 2 -> Working : Preparing);
	requests[claimed].id = wanted;
	heldTenure(owner[wanted], wanted) = claimed;
	claimed++
}

/* The former owner need never notice a move. */
inline move(moved) {
	printf("partition %d moves in generation %d\n", moved, generation);
	if
	:: heldTenure(owner[moved], moved) != NONE -> tenures[heldTenure(owner[moved], moved)].assigned = false
	:: else
	fi;
	owner[moved] = 1 - owner[moved]
}

proctype Assignment(byte partition) {
	do
	:: d_step {
		claimed < TENURES && heldTenure(owner[partition], partition) == NONE ->
		claim(partition)
	}
	:: atomic {
		moves > 0 ->
		moves--;
		generation++;
		move(partition);
		if
		:: partition == 0 -> move(1) /* One rebalance can move both partitions. */
		:: skip
		fi
	}
	od
}

inline endTenure(tenure) {
	if
	:: tenure.held -> heldTenure(tenure.member, tenure.partition) = NONE
	:: else
	fi;
	tenure.held = false;
	tenure.assigned = false;
	tenure.work = Ended;
	tenure.generation = 0;
	tenure.awaitsGeneration = false;
	tenure.provenBroker = 0;
	tenure.position = 0
}

/* The proof of the coordinator changes nothing unless a coordinator can be deposed. */
inline restartWork(tenure) {
	tenure.work = (DEPOSE -> Proving : Reading);
	tenure.position = 0;
	tenure.callerLeft = tenure.sending
}

inline startWork(offset) {
	printf("tenure %d starts at offset %d\n", me, offset);
	self.work = Working;
	self.position = offset;
	self.provenBroker = 0
}

#define readsFromMemory (deposed == GROUP && self.provenBroker == 0)

proctype Work(byte me) {
	do
	:: d_step {
		self.held && self.generation != generation && (self.assigned || !RULE(OwnGeneration)) ->
		printf("tenure %d captures generation %d\n", me, generation);
		self.generation = generation;
		self.awaitsGeneration = false
	}
	:: d_step {
		self.held && (faults > 0 || !self.assigned) ->
		printf("tenure %d ends\n", me);
		faults = faults - self.assigned; /* The end of a tenure whose partition has moved is no fault. */
		endTenure(self);
		if
		:: requests[me].kind == 0 -> clear(requests[me])
		:: else
		fi
	}
	:: d_step {
		self.work == Working && faults > 0 ->
		printf("the work of tenure %d fails, or the tenure is Suspect for a while\n", me);
		faults--;
		restartWork(self)
	}
	:: d_step {
		self.work == Proving ->
		self.provenBroker = (deposed == GROUP && RULE(ProvenCoordinator));
		self.work = Reading;
		printf("tenure %d will read its offset from broker %d\n", me, self.provenBroker)
	}
	:: d_step {
		self.work == Reading && !readsFromMemory && (isStable(self.partition) || !RULE(StableOffset)) ->
		startWork(committedOffset[self.partition])
	}
	:: d_step {
		self.work == Reading && readsFromMemory ->
		if
		:: rememberedOffset[self.partition] == NONE -> self.work = Proving
		:: else -> startWork(rememberedOffset[self.partition])
		fi
	}
	od
}
