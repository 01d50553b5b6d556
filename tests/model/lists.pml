/*
 * How a list of voters is chosen (voter_agreement.py): ballots, the first list, giving a list up, and the
 * conversion of a list of release 2.0 (old_list.py). failover.pml assumes what this model checks:
 *
 * - One list follows another, and no version stands for two lists.
 * - Once a majority has stored a record, every majority that could still vote has a member that knows it.
 *
 * Node 0 is the primary that proposes the record. Each round is one ballot of a proposer, and stays open for
 * good, so its requests can arrive at any later time. All sets are bitmaps.
 */

#define BIT(i)          (1 << (i))
#define HAS(set, i)     (((set) >> (i)) & 1)
#define ADD(set, i)     set = set | BIT(i)
#define SIZE(set)       (HAS(set, 0) + HAS(set, 1) + HAS(set, 2) + HAS(set, 3) + HAS(set, 4))
#define IS_MAJORITY(set, of) (2 * SIZE((set) & (of)) > SIZE(of))
#define NTH(sets, i)    (((sets) >> 5 * (i)) & 31)
#define WHEN(condition) if :: condition ->
#define END             :: else fi
#define FAIL_IF(condition, text) WHEN(condition) printf(text); assert(false) END

/* List 0 is in force at the start, list r + 1 is what round r wants, and the last is that of a takeover. */
#define TAKEN_OVER      4
#define VERSION(l)      (l == TAKEN_OVER && NEW_SERIES -> 2 : (l > 0))
/* At the start, each node counts by its own view of the slot owners, or by its own list of release 2.0. */
#define FIRST_VOTERS(n) NTH(VIEWS, view[n])
#define VOTERS(n)       (list[n] -> (list[n] == TAKEN_OVER -> BIT(0) : NTH(WANTED, list[n] - 1)) : FIRST_VOTERS(n))
#define BALLOT(r)       NTH(BALLOTS, r)
#define PROPOSER(r)     (r + 1)

byte list[NODES], view[NODES];
byte promised[NODES], accepted[NODES], accepted_at[NODES];

mtype = { PREPARING, PROPOSING, CHOSEN, ENDED };
mtype phase[3] = PREPARING;
byte answers[3], value[3], value_at[3];
byte informed;          /* The rounds to which an acceptor has passed the record. */

byte knows;             /* The nodes that have the record. */
byte stored;            /* Those whose answers node 0 counts. */
byte acked;             /* Those that have acked its list of release 2.0. */
bit is_agreed, is_given_up;

byte n, r;
hidden int i, j, set;

#define IS_FROZEN(n)    (accepted[n] && LIST_FREEZE)

/* Lists of release 2.0. Node 0 issues them, and each differs from the last by one voter. */

inline take_view(v) {
    WHEN(CONVERSION && v > view[n])
        printf("%d has the old list %d\n", n, v);
        view[n] = v;
        WHEN(n > 0 && n <= ROUNDS && (phase[n - 1] == PROPOSING || answers[n - 1]))
            phase[n - 1] = ENDED; answers[n - 1] = 0
        END
    END
}

#define MAY_ACK         (CONVERSION && !list[0] && !list[n] && !HAS(acked, n) && (view[n] < view[0] || \
    !(accepted[n] && FENCED_ACKS)))

inline ack() { take_view(view[0]); WHEN(!(accepted[n] && FENCED_ACKS)) ADD(acked, n) END }

#define MAY_ISSUE       (CONVERSION && !list[0] && NTH(VIEWS, view[0] + 1) && IS_MAJORITY(acked, VOTERS(0)) && \
    (!knows || IS_MAJORITY(stored, VOTERS(0))))

inline issue() { view[0]++; acked = 0; printf("0 issues the old list %d\n", view[0]) }

/* Paxos */

#define IS_ASKED        (r < ROUNDS && !list[n] && !list[PROPOSER(r)] && !HAS(answers[r], n) && \
    HAS(FIRST_VOTERS(PROPOSER(r)), n) && !HAS(FAILED, n) && \
    (!CONVERSION || !SAME_OLD_LIST || view[n] <= view[PROPOSER(r)]))
#define HAS_QUORUM      (IS_MAJORITY(answers[r], FIRST_VOTERS(PROPOSER(r))) && \
    !(FIRST_LIST && ALL_OWNERS && FIRST_VOTERS(PROPOSER(r)) & ~(answers[r] | FAILED)))
/* Two proposers can pick the same ballot. */
#define MAY_PROMISE     (IS_ASKED && phase[r] == PREPARING && BALLOT(r) + !ONE_PROMISE > promised[n])

inline promise() {
    printf("%d promises ballot %d to %d\n", n, BALLOT(r), PROPOSER(r));
    take_view(view[PROPOSER(r)]);
    promised[n] = BALLOT(r);
    ADD(answers[r], n);
    WHEN(accepted_at[n] > value_at[r] && ACCEPTED_LIST) value[r] = accepted[n]; value_at[r] = accepted_at[n] END;
    WHEN(HAS_QUORUM)
        phase[r] = PROPOSING; answers[r] = 0; value_at[r] = 0;
        WHEN(!value[r]) value[r] = r + 1 END
    END
}

#define MAY_ACCEPT      (IS_ASKED && phase[r] == PROPOSING && (BALLOT(r) >= promised[n] || !KEPT_PROMISE))

inline accept() {
    printf("%d accepts list %d from %d\n", n, value[r], PROPOSER(r));
    take_view(view[PROPOSER(r)]);
    promised[n] = (BALLOT(r) > promised[n] -> BALLOT(r) : promised[n]);
    accepted[n] = value[r]; accepted_at[n] = BALLOT(r);
    ADD(answers[r], n);
    WHEN(HAS(knows, n)) ADD(informed, r) END;
    WHEN(HAS_QUORUM) printf("  that is a quorum\n"); phase[r] = CHOSEN; answers[r] = 0 END
}

inline take_list(l) {
    printf("%d adopts list %d\n", n, l);
    list[n] = l; view[n] = 0; promised[n] = 0; accepted[n] = 0; accepted_at[n] = 0;
    WHEN(n == 0) stored = 0; acked = 0 END
}

#define MAY_ADOPT       (r < ROUNDS && phase[r] == CHOSEN && !list[n])

inline adopt() { take_list(value[r]); WHEN(HAS(informed, r)) ADD(knows, n) END }

/* An operator can make node 0 the only voter at any time. */
#define MAY_GIVE_UP     (TAKEOVER && !list[n] && (n == 0 || is_given_up) || \
    is_given_up && VERSION(list[n]) < VERSION(TAKEN_OVER))

/* The record */

#define MAY_STORE       (!FIRST_LIST && !HAS(stored, n) && HAS(VOTERS(0), n) && !IS_FROZEN(n) && \
    VERSION(list[n]) == VERSION(list[0]))

inline store() {
    printf("%d stores the record\n", n);
    ADD(knows, n); ADD(stored, n);
    WHEN(IS_MAJORITY(stored, VOTERS(0)) && !IS_FROZEN(0)) printf("  that is a majority\n"); is_agreed = true END
}

inline check() {
    for (i : 0 .. ROUNDS - 1) {
        for (j : 0 .. ROUNDS - 1) {
            FAIL_IF(phase[i] == CHOSEN && phase[j] == CHOSEN && value[i] != value[j], "two lists\n")
        }
    }
    /* Node i is a candidate, and `set` has the nodes that would elect it without knowing the record. */
    for (i : 0 .. NODES - 1) {
        set = 0;
        for (j : 0 .. NODES - 1) {
            FAIL_IF(VERSION(list[i]) == VERSION(list[j]) && list[i] != list[j], "two lists\n");
            WHEN(list[j] == list[i] && view[j] <= view[i] && !IS_FROZEN(j) && !HAS(knows, j)) ADD(set, j) END
        }
        WHEN(is_agreed && IS_MAJORITY(set, VOTERS(i)))
            FAIL_IF(!is_given_up, "write lost\n");
            FAIL_IF(LOSS_AFTER_TAKEOVER, "goal reached\n")
        END
    }
    FAIL_IF(RECORD_BY_NEXT_LIST && list[0] && IS_MAJORITY(stored, VOTERS(0)), "goal reached\n");
    FAIL_IF(LIST_OF_ANOTHER_ROUND && phase[1] == CHOSEN && value[1] == 1, "goal reached\n");
    n = 0; r = 0
}

active proctype Cluster() {
    d_step { WHEN(FIRST_LIST) for (i : 1 .. ROUNDS) { view[i] = i - 1 } END; skip }
    do
    :: atomic {
        select(n : 0 .. NODES - 1);
        if :: r = 0 :: ROUNDS > 1 -> r = 1 :: ROUNDS > 2 -> r = 2 fi;
        if
        :: d_step { MAY_PROMISE -> promise() }
        :: d_step { MAY_ACCEPT -> accept() }
        :: d_step { MAY_ADOPT -> adopt() }
        :: d_step { MAY_STORE -> store() }
        :: d_step { MAY_ACK -> ack() }
        :: d_step { MAY_ISSUE -> issue() }
        :: d_step { MAY_GIVE_UP -> take_list(TAKEN_OVER); is_given_up = true }
        :: else
        fi;
        d_step { check() }
    }
    od
}
