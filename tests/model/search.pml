/* Takes the steps of failover.pml in every order, and merges the states that are equivalent. */

#include "failover.pml"
#if UNSHARDED
#include "unsharded.pml"
#endif
#if RESTARTS
#include "restarts.pml"
#else
#define NEXT_TO_RESTART 0
#endif

/* State reduction */

#define KEY(n)          (node[n].records | node[n].fences << 12 | node[n].voted << 15 | \
    node[n].claim << 19 | node[n].epoch << 21 | node[n].floor << 23 | node[n].list << 25 | \
    node[n].frozen << 27 | node[n].listed << 28)
#define SWAP(field)     k = node[i].field; node[i].field = node[i + 1].field; node[i + 1].field = k

inline keep_greatest(set) { do :: set & (set - 1) -> set = set & (set - 1) :: else -> break od; skip }

#define IS_OPEN(e)      (phase[e] == ASKING || !phase[e] && (CANDIDATES >> 3 * (e - 1)) & 7)

/* A frozen or new voter does nothing until it adopts the list, so with one proposer it can do so now.
 * The same goes for all voters once the old list cannot complete any majority. */
inline adopt_early(p) {
    WHEN(node[p].list && PROPOSERS == CHANGES && ALL_RULES)
        ok = (p == NODES || node[NODES].frozen);
        for (j : 1 .. RECORD_ROUND(2)) {
            count = 0;
            for (i : 0 .. NODES - 1) {
                WHEN(HAS(node[i].listed, node[p].list - 1))
                    count = count + (!node[i].frozen || node[i].answers & ANSWERS(j) -> 1 : -1)
                END
            }
            ok = ok && count <= 0
        }
        for (i : 0 .. NODES - 1) {
            WHEN(IS_BEHIND(i, p) && (ok || !IS_ACTIVE(i) && node[i].list + 1 == node[p].list))
                adopt(i, p)
            END;
            WHEN(ok)
                REMOVE(node[i].listed, node[p].list - 1);
                node[i].list = node[p].list; node[i].frozen = false; node[i].answers = 0
            END
        }
        node[p].frozen = ok /* Nobody needs this proposer any more. */
    END
}

#define MAY_NEED_RECORDS(n) (RESTARTS && (n < SHARD || CHANGES))

/* Clears what no later step reads. `k` is the lowest epoch in which votes can still be cast. */
inline forget() {
    k = (IS_OPEN(1) -> 1 : (IS_OPEN(2) -> 2 : (IS_OPEN(3) -> EPOCH(3) : 4)));
    found = (LEARNS_RECORDS -> BIT(0) | BIT(newest[1]) | BIT(newest[2]) | BIT(newest[3]) : 0);
    for (i : 0 .. ALL - 1) {
        WHEN(SHARD_RECORD) keep_greatest(node[i].records) END;
        WHEN(SHARD_RECORD && SHARD_FENCE && !WITHDRAWALS) keep_greatest(node[i].fences) END;
        WHEN(SHARD_FENCE)
            j = (NO_REPEATED_VOTE && node[i].floor >= k -> node[i].floor + 1 : k);
            node[i].voted = node[i].voted >> j << j
        END;
        WHEN(node[i].floor < k) node[i].floor = 0 END;
        WHEN(node[i].epoch < k || i < NODES && node[i].list == CHANGES && !NEXT_TO_RESTART)
            node[i].epoch = 0
        END;
        /* After the last vote, a node may as well know every record. */
        WHEN(k == 4 && ALL_RULES && !UNSHARDED && !MAY_NEED_RECORDS(i))
            node[i].records = BIT(11); node[i].claim = 0
        END;
        /* A frozen voter gets back from the proposer all that it has sent. */
        WHEN(!MAY_NEED_RECORDS(i) &&
             (i < NODES && !node[i].listed || node[i].frozen && PROPOSERS == CHANGES && ALL_RULES))
            node[i].claim = 0; node[i].records = 0; node[i].fences = 0;
            node[i].voted = 0; node[i].epoch = 0; node[i].floor = 0
        END;
        found = found | node[i].records | (i < SHARD -> BIT(proposed[i]) : 0)
    }
    for (i : 0 .. 11) { WHEN(!STRAY_RECORDS && !HAS(found, i)) members[i] = NOBODY END }
}

/* The voters of the other shards are interchangeable. */
inline sort_voters() {
    i = SHARD;
    do
    :: UNSHARDED || i >= NODES - 1 -> break
    :: else ->
        if
        :: KEY(i) > KEY(i + 1) || KEY(i) == KEY(i + 1) && node[i].answers > node[i + 1].answers ->
            SWAP(claim); SWAP(fences); SWAP(records); SWAP(epoch); SWAP(voted);
            SWAP(floor); SWAP(list); SWAP(listed); SWAP(frozen); SWAP(answers);
            k = name[i]; name[i] = name[i + 1]; name[i + 1] = k;
            i = (i > SHARD -> i - 1 : i)
        :: else -> i++
        fi
    od;
    x = 0
}

/* The steps. ANY_n(may) sets x to any number below n for which may(x) holds. */

#define FOUR(may, a, b, c, d) :: may(a) -> x = a :: may(b) -> x = b :: may(c) -> x = c :: may(d) -> x = d
#define ANY_4(may)      if FOUR(may, 0, 1, 2, 3) fi
#define ANY_8(may)      if FOUR(may, 0, 1, 2, 3) FOUR(may, 4, 5, 6, 7) fi
#define ANY_12(may)     if FOUR(may, 0, 1, 2, 3) FOUR(may, 4, 5, 6, 7) FOUR(may, 8, 9, 10, 11) fi
#define MAY_OVERHEAR(r) (running == NOBODY && IS_ACTIVE(me) && IS_NEWS(r))

/* A run ends when the write can no longer be acknowledged, or no longer be lost. */
#define IS_OVER(e)      (!IS_OPEN(e) && phase[e] != HAS_MAJORITY)
#define IS_SETTLED      (written && writer == NOBODY && !acknowledged && !(DISKS && holders) || \
    !NEXT_TO_RESTART && !comparing && IS_SAFE)
#define IS_SAFE         (holders == 7 || IS_OVER(1) && IS_OVER(2) && IS_OVER(3) && \
    (acknowledged || IS_PRIMARY(0) + IS_PRIMARY(1) + IS_PRIMARY(2) == 1))

proctype Member() provided (!is_over) {
    do
    :: atomic {
        if
#if GRANT
        :: ANY_4(MAY_VOTE); d_step { if :: x == GRANT -> grant(x) :: else -> vote(x) fi }
#else
        :: ANY_4(MAY_VOTE); d_step { vote(x) }
#endif
        :: ANY_4(MAY_STORE); d_step { x = proposed[x]; store(x) }
#if PROPOSERS
        :: ANY_4(MAY_ACCEPT); d_step { x = NODES + x; accept(x); adopt_early(x); skip }
        :: ANY_4(MAY_ADOPT); d_step { x = NODES + x; adopt(me, x) }
#endif
        :: ANY_4(MAY_HEAR); d_step { hear(x) }
        :: ANY_4(MAY_STAND); d_step { stand(x) }
        :: ANY_4(MAY_WIN); d_step { win(x) }
        :: ANY_8(MAY_PROPOSE); d_step { proposals++; propose(x) }
        :: d_step { MAY_WRITE -> write() }
        :: d_step { MAY_SYNC -> sync() }
#if AUTO
        :: d_step { MAY_WRITE_ALONE -> write() }
#endif
#if DISKS
        :: d_step { MAY_FSYNC -> fsync() }
        :: d_step { MAY_READ -> read() }
#endif
#if STRAY_RECORDS
        :: ANY_12(MAY_OVERHEAR); d_step { printf("%d merges record %d\n", name[me], x); ADD(my.records, x) }
#endif
#if WITHDRAWALS
        :: ANY_4(MAY_WITHDRAW); d_step { withdraw(x) }
#endif
#if UNSHARDED
        :: ANY_12(MAY_TAKE); d_step { take_list(x) }
        :: ANY_4(MAY_ACK); d_step { ack_list(x) }
        :: ANY_8(MAY_CHANGE); d_step { change(x) }
        :: ANY_8(MAY_RECOUNT); d_step { recount(x) }
#endif
#if RESTARTS
        :: ANY_4(MAY_RESTART); d_step { restart(x) }
        :: ANY_8(MAY_COMPARE); d_step { compare(x) }; WHEN(x) ANY_4(MAY_KEEP); d_step { keep_data_of(x) } END
#endif
        fi;
        d_step { acknowledge(); check(); forget(); sort_voters(); is_over = is_over || IS_SETTLED }
    }
    od
}

init {
    atomic {
        for (i : 0 .. ALL - 1) {
            name[i] = i;
            node[i].records = BIT(0);
            node[i].listed = HAS(LIST_0, i) | HAS(LIST_1, i) << 1 | HAS(LIST_2, i) << 2
        }
        for (i : 1 .. 11) { members[i] = NOBODY }
        for (i : 1 .. 3) { candidate[i] = NOBODY }
        phase[0] = WON; members[0] = 6; agreed[0] = 6; proposed[1] = NOBODY; proposed[2] = NOBODY;
#if UNSHARDED
        voters[0] = LIST_0; list_acks[0] = LIST_0;
        for (i : 0 .. NODES - 1) {
            node[i].listed = 1; node[i].answers = HAS(LIST_0, i) * ANSWER(RECORD_ROUND(0), 0)
        }
#endif
        for (i : 1 .. NODES) { run Member() }
    }
}
