/* The network between the Writers and the brokers, and its faults. */

Request requests[TENURES]; /* Each Writer keeps the fields of its request current, and sets the kind to send it. */
Request late[2];           /* Their Writers have stopped waiting. Each arrives at any time, or never. */

/* A Connection wakes its Writer, which then runs up to its next request before any other process moves. */
chan replied[TENURES] = [0] of { bit };

#define freeSlot late[(late[0].kind == 0 -> 0 : 1)]

inline printRequest(request) {
	printm(request.kind);
	printf(" (id %d, epoch %d", request.id, request.epoch);
	if
	:: isWrite(request) -> printf(", inputs %d and %d", request.input[0], request.input[1])
	:: else
	fi;
	printf("): ");
	printm(request.reply);
	printf(" from broker %d\n", request.broker)
}

/* Fields that no step will read are reset, here and elsewhere. The search can then see that two states are equal. */
inline clear(request) {
	request.kind = 0;
	request.id = 0;
	request.epoch = 0;
	request.sequence = 0;
	request.generation = 0;
	request.input[0] = 0;
	request.input[1] = 0;
	request.reply = 0;
	request.broker = 0
}

inline delay(request) {
	freeSlot.id = request.id;
	freeSlot.epoch = request.epoch;
	freeSlot.sequence = (request.kind == Produce -> request.sequence : 0);
	freeSlot.generation = (request.kind == CommitOffsets -> request.generation : 0);
	freeSlot.input[0] = (isWrite(request) -> request.input[0] : 0);
	freeSlot.input[1] = (isWrite(request) -> request.input[1] : 0);
	freeSlot.kind = request.kind /* This takes the slot. */
}

inline injectFault(request, replacement) {
	faults--;
	request.reply = replacement;
	request.broker = 0
}

inline transmit(request) {
	if
	:: d_step { serve(request) };
		if
		:: skip
		:: faults > 0 ->
			printf("the next reply is lost\n");
			injectFault(request, Unanswered)
		:: faults > 0 && request.reply == Ok && (isAdd(request) || isWrite(request)) ->
			printf("the next request is applied, but its reply is an error\n");
			injectFault(request, Retriable)
		fi
	:: d_step {
		faults > 0 && freeSlot.kind == 0 ->
		printf("the next request is delayed\n");
		delay(request);
		injectFault(request, Unanswered)
	}
	:: faults > 0 && (isAdd(request) || isWrite(request)) ->
		printf("the next request is refused\n");
		injectFault(request, Refused)
	fi
}

proctype Connection(byte me) {
	do
	:: atomic {
		requests[me].kind != 0 && transactions[requests[me].id].epoch <= EPOCHS ->
		if
		:: d_step {
			deposed == requests[me].id && !isWrite(requests[me]) ->
			serveFromMemory(requests[me], rememberedTransaction)
		}
		:: skip
		fi;
		if
		:: requests[me].reply == 0 -> transmit(requests[me])
		:: else
		fi;
		d_step {
			printf("Writer %d: ", me);
			printRequest(requests[me]);
			requests[me].kind = 0
		};
		replied[me]!0 /* A statement after this one would be a step of its own, and double the states. */
	}
	od
}

proctype LateRequest(byte slot) {
	do
	:: d_step {
		late[slot].kind != 0 ->
		serve(late[slot]);
		printf("late: ");
		printRequest(late[slot]);
		clear(late[slot])
	}
	od
}
