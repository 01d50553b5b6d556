/*
 * The lists of an unsharded cluster of release 2.0, by which this release votes until it has converted them
 * (old_list.py). The nodes from 3 on are members that only vote.
 * Lists are numbered like records. Answers name no list: the collector counts all by the one that it has now.
 */

byte voters[12];
byte list_of[NODES];
byte list_acks[SHARD];  /* Who has acked each primary's list. */
byte changes;

#define VOTERS(n)       voters[list_of[n]]
#define SIZE(set)       (HAS(set, 0) + HAS(set, 1) + HAS(set, 2) + HAS(set, 3) + HAS(set, 4))
#define IS_MAJORITY(set, n) (2 * SIZE((set) & VOTERS(n)) > SIZE(VOTERS(n)))
#define COLLECTOR(round) (round < RECORD_ROUND(0) -> candidate[round] : round - RECORD_ROUND(0))

inline count_answers(round) {
    count = 0;
    for (i : 0 .. NODES - 1) { WHEN(node[i].answers & ANSWERS(round)) ADD(count, i) END }
    j = COLLECTOR(round);
    ok = IS_MAJORITY(count, j)
}

inline take_list(l) {
    WHEN(l > list_of[me])
        printf("%d has list %d with voter bitmap %d\n", me, l, voters[l]);
        list_of[me] = l;
        WHEN(me < SHARD) list_acks[me] = 0 END
    END
}

inline issue(set) {
    k = (TERM(list_of[me]) == role[me] -> list_of[me] + 1 : 3 * role[me]);
    voters[k] = set;
    take_list(k)
}

/* A node that only votes would just refuse more if it got a list before a request brings it. */
#define MAY_TAKE(l)     (MAY_ACT && voters[l] && l > list_of[me])
#define HAS_PLANS(n)    (running == NOBODY && n < SHARD && changes < MEMBER_CHANGES && IS_PRIMARY(n) && \
    TERM(list_of[n]) <= role[n] && list_of[n] != 3 * role[n] + 2)
#define IS_ACKED(n)     IS_MAJORITY(list_acks[n] | BIT(n), n)
#define MAY_ACK(n)      (HAS_PLANS(n) && n != me && list_of[n] >= list_of[me] && HAS(VOTERS(n), me) && \
    !IS_ACKED(n))

inline ack_list(n) {
    take_list(list_of[n]);
    check_owner(role[n]);
    WHEN(ok || !LIST_FENCE) printf("%d acks the list of %d\n", me, n); ADD(list_acks[n], me) END
}

#define MAY_CHANGE(n)   (HAS_PLANS(me) && HAS(CHANGING, n) && !HAS(comparing, me) && \
    (IS_ACKED(me) || !AGREED_LIST))

/* Adds or removes voter n. */
inline change(n) {
    count_answers(RECORD_ROUND(me));
    WHEN(ok && !IS_PROPOSING || !RECORD_BEFORE_CHANGE)
        check_owner(role[me]);
        found = VOTERS(me) ^ (SINGLE_CHANGE -> BIT(n) : CHANGING);
        WHEN(found && (ok || !LIST_FENCE)) changes++; issue(found) END
    END
}

/* Earlier answers can be a majority of a later list. */
#define MAY_RECOUNT(round) (MAY_ACT && list_of[me] && (round < RECORD_ROUND(0) -> \
    phase[round] == ASKING && candidate[round] == me : round == RECORD_ROUND(me) && HAS(waiting, me)))

inline recount(round) {
    count_answers(round);
    if
    :: ok && round < RECORD_ROUND(0) -> close_round(round); decide(round)
    :: ok && round >= RECORD_ROUND(0) -> agree(me)
    :: else
    fi
}
