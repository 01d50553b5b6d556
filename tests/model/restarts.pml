/*
 * Restarts from disk (restart.py, restored.py and saved_data.py). A node saves before it answers, so a step
 * and its save are one. Each SAVED_ rule stands for a part of nodes.conf.
 */

#define COMPLETE        0   /* The files have a proof. */
#define UNPROVEN        1
#define TRUNCATED       2   /* The files lack the write. */

byte restarts;
bit truncated;

#define NEXT_TO_RESTART (RESTARTS >> 10 * restarts)
/* No rule can save a write whose last in-sync copy is lost, and a new record may name just one replica. */
#define IS_ONLY_COPY    (STORED == BIT(me) || HAS(were_alone, me) && members[last_record[me]] == BIT(me))
#define MAY_TRUNCATE    (HAS(STORED, me) && !IS_ONLY_COPY && !(truncated && RECORDS))
#define MAY_RESTART(files) (running == NOBODY && HAS(NEXT_TO_RESTART, me) && (files == COMPLETE || \
    files == UNPROVEN && me < SHARD || files == TRUNCATED && MAY_TRUNCATE))

inline restart(files) {
    printf("%d restarts\n", name[me]);
    restarts++;
    my.voted = 0;
    my.floor = (SAVED_EPOCH -> my.epoch : 0);
    WHEN(!SAVED_RECORDS) my.records = BIT(0) END;
    WHEN(!SAVED_FENCES) my.fences = 0 END;
    WHEN(!SAVED_FREEZE) my.frozen = false END;
#if UNSHARDED
    WHEN(!SAVED_LIST) list_of[me] = 0 END;
#endif
    WHEN(me < SHARD)
        for (k : 1 .. 3) { WHEN(candidate[k] == me && phase[k] != WON) give_up(k) END }
        stop_leading();
        WHEN(HAS(unstored, me))
            printf("  and loses the write, which its disk lacks\n");
            REMOVE(holders, me); REMOVE(unstored, me);
            was_ahead = was_ahead || WRITE_THAT_ITS_PRIMARY_LOST && me == 0 && holders
        END;
        WHEN(!SAVED_FAILED_CHECK) REMOVE(unproven, me) END;
        WHEN(files != COMPLETE) printf("  without a proof\n"); ADD(unproven, me) END;
        WHEN(files == TRUNCATED)
            printf("  and without the write\n"); REMOVE(holders, me); truncated = true
        END;
        WHEN(!SAVED_SOURCE) synced_at[me] = NOBODY END;
        WHEN(IS_PRIMARY(me) && COMPARISON) ADD(comparing, me) END
    END
}

/* Sets `found` to the other nodes that have every acknowledged write, according to this primary's records. */
inline find_in_sync() {
    find_record(me);
    found = (members[found] | BIT(AUTHOR(found))) & ~BIT(me);
    WHEN(!found && LAST_IN_SYNC) found = last_in_sync[me] END
}

#define RIVAL_COPY(n)   ((synced_at[n] < TERM(last_record[me]) && candidate[synced_at[n]] != me) << n)
#define RIVAL_COPIES    (RIVAL_COPY(0) | RIVAL_COPY(1) | RIVAL_COPY(2))
/* A primary without a proof takes the newest data, stored or not. The model assumes that it is stored. */
#define MAY_COMPARE(set) (MAY_ACT && HAS(comparing, me) && !(set & ~REPLICAS) && \
    !(HAS(unproven, me) && set & unstored))

/* Takes the replicas that have reported, and leaves in `set` the nodes that may have the newest data, or
 * none if the primary must wait. Copies that agree on this write can differ by others, so any can be newest. */
inline compare(set) {
    find_in_sync();
    k = set & (IN_SYNC_WITNESS -> found : 7) & (PROVEN_WITNESS -> ~unproven : 7);
    ok = k || !HAS(unproven, me) || !(found & ~set);
    set = (ok -> (k -> k : set) | BIT(me) : 0);
    ok = (AUTO && !found && !HAS(unproven, me) -> LONE_DATA_KEPT : NO_RIVAL_BRANCH);
    WHEN(set & holders) set = set & (holders | (ok -> 0 : RIVAL_COPIES)) END;
    WHEN(STORED_SUCCESSOR) set = set & ~(unstored & ~found) END;
    REACHED(LONE_RESTART, acknowledged && set == BIT(me) && holders == BIT(me) && HAS(unproven, me))
}

#define MAY_KEEP(n)     HAS(x, n)

inline keep_data_of(n) {
    if
    :: n == me -> printf("%d serves its loaded data\n", me); REMOVE(comparing, me); REMOVE(unproven, me)
    :: n != me && HAS_VERSIONS ->
        printf("%d asks %d to take over\n", me, n);
        ADD(chosen, n);
        WHEN(proposed[me] == NOBODY || !HAS(members[proposed[me]], n))
            find_in_sync(); propose(found | BIT(n))
        END
    :: else
    fi
}
