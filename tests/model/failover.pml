/*
 * Elections, re-elections, in-sync records and voter changes under cluster-write-acks.
 * unsharded.pml and restarts.pml add their steps to these.
 * search.pml takes these steps in every order, and configurations.py defines the bounds and the switches.
 * docs/internals/model.md explains the abstractions.
 *
 * Nodes 0 to 2 are shard a, whose data the model follows, and node 0 is its first primary. The nodes from 3
 * to NODES - 1 belong to other shards and only vote. The rest only propose voter lists. A request can reach
 * each node at any time while it is open, or never. All sets are bitmaps.
 */

#define SHARD           3
#define ALL             (NODES + PROPOSERS)
#define NOBODY          15
#define me              (_pid - 1)
#define my              node[me]
#define BIT(i)          (1 << (i))
#define HAS(set, i)     (((set) >> (i)) & 1)
#define ADD(set, i)     set = set | BIT(i)
#define REMOVE(set, i)  set = set & ~BIT(i)
#define RAISE(a, b)     a = ((b) > a -> (b) : a)
#define WHEN(condition) if :: condition ->
#define END             :: else fi

/* Elections are numbered 1 to 3 in the order of their epochs, and can start in any order. A claim and a term
 * have the number of the election that they come from, or 0 for the first primary. */
#define EPOCH(e)        (SAME_EPOCH && (e) == 3 -> 2 : (e))
#define REPLACES(e)     candidate[basis[e]]
#define IS_REELECTION(e) (REPLACES(e) == candidate[e])
#define IS_PRIMARY(n)   (candidate[role[n]] == n)
/* The writes and records of a primary matter only if the bounds allow a later election or a restart. */
#define IS_AT_RISK(n)   (CANDIDATES >> 3 * role[n] || RESTARTS)

/* A record has the number 3 * term + version. Record 0 is agreed at the start, and lists both replicas. */
#define TERM(r)         ((r) / 3)
#define AUTHOR(r)       candidate[TERM(r)]
/* A lone record names only its author. Without AUTO it is the empty set, which acknowledges nothing. */
#define ALONE(n)        (AUTO << (n))

/* A round collects answers, each with its sender's list number. Rounds 1 to 3 are the elections. */
#define RECORD_ROUND(n) (4 + n)
#define CHANGE_ROUND(n) (7 + n - NODES)
#define ANSWER(round, list) BIT(3 * (round) + list)
#define ANSWERS(round)  (7 << 3 * (round))

typedef Node {
    unsigned claim : 2;         /* The newest claim to shard a's slots that it knows as a voter. */
    unsigned records : 12;
    unsigned fences : 4;        /* The elections for which it holds a vote fence. */
    unsigned voted : 4;         /* The elections in which it has voted. */
    unsigned epoch : 2;         /* The greatest epoch of a vote or grant, its own or merged. */
    unsigned floor : 2;         /* It votes only in greater epochs. */
    unsigned list : 2;          /* The number of its voter list. */
    unsigned listed : 3;        /* The lists that name it. */
    unsigned frozen : 1;
    int answers                 /* What it has answered in the rounds that are still open. */
}
Node node[ALL];

mtype = { ASKING, HAS_MAJORITY, WON, LOST };
mtype phase[4];
byte candidate[4];
byte basis[4];          /* The claim that the candidate asks to replace. */
byte newest[4];         /* The newest record that the votes have carried. */
byte role[SHARD];       /* The claim that makes each node a primary or a replica. */
byte retired;           /* The claims whose primary has stepped down. */

byte members[12];
byte proposals;
byte proposed[SHARD];   /* Each primary's latest record, or NOBODY. */
byte agreed[SHARD];     /* The members of its agreed record. */
byte waiting;           /* The primaries whose latest record is not agreed. */

/* One write stands for all: any primary can execute it, at any time. */
byte writer = NOBODY;
byte holders, confirmed;
byte synced_at[SHARD] = NOBODY; /* The claim of a replica's last source, if a sync has discarded the write. */
bit written, acknowledged, is_over;
bit was_ahead;          /* Only for a goal: node 0 has lost the write in a restart, while a replica had it. */

/* Only for restarts. */
byte unstored;          /* The holders whose disk lacks the write. Without DISKS, an fsync takes no time. */
byte unproven;          /* The nodes whose data may lack writes that they have acknowledged. */
byte comparing;         /* The restarted primaries that do not serve yet. */
byte chosen;            /* The replicas that such a primary has asked to take over. */
byte were_alone;        /* The nodes that have been the only in-sync copy. */
byte last_record[SHARD], last_in_sync[SHARD];

byte running = NOBODY;  /* Unless INTERLEAVED, only this round goes on until it has its majority. */
byte x;                 /* The argument of the current step. */
hidden int i, j, k, count, size, ok, found;
hidden byte name[ALL];  /* Trails show these numbers, because sorting moves the nodes. */

/* A configuration with a goal shows that the search gets there. */
#define REACHED(goal, condition) WHEN(goal && (condition)) printf("goal reached\n"); assert(false) END

/* Majorities */

#define IS_ACTIVE(n)    (HAS(node[n].listed, node[n].list) && !node[n].frozen)
#define MAY_RUN(round)  (running == NOBODY || running == round)
#define MAY_ACT         (me < SHARD && running == NOBODY)
#define MAY_ANSWER(round) (IS_ACTIVE(me) && MAY_RUN(round) && !(my.answers & ANSWER(round, my.list)))

inline close_round(round) {
    for (i : 0 .. NODES - 1) { node[i].answers = node[i].answers & ~ANSWERS(round) }
    skip  /* Spin rejects a d_step that ends with a loop. */
}

/* Sets `ok` if this answer completes a majority. The collector may have any list, however stale. */
inline answer(round) {
    my.answers = my.answers | ANSWER(round, my.list);
#if UNSHARDED
    count_answers(round);
#else
    ok = false;
    for (j : 0 .. CHANGES) {
        count = 0; size = 0; found = (j == 0);
        for (i : 0 .. NODES - 1) {
            found = found || node[i].list == j;
            WHEN(HAS(node[i].listed, j))
                size++;
                count = count + ((node[i].answers & (NUMBERED_ANSWERS -> ANSWER(round, j) : ANSWERS(round))) != 0)
            END
        }
        ok = ok || found && 2 * count > size;
        /* A primary without which there is no majority agrees on its record by itself. */
        ok = ok || me < SHARD && round == RECORD_ROUND(me) && j == my.list && (size <= 2 || !NEEDED_VOTE)
    }
#endif
    WHEN(ok)
        printf("  that is a majority\n");
        WHEN(!UNSHARDED || round < RECORD_ROUND(0)) close_round(round) END
    END;
    running = (ok || INTERLEAVED -> NOBODY : round)
}

/* Claims (slots/ownership.py) */

/* An old claim owns the slots again at a node that has seen the newer owner step down. */
#define MAY_OWN(c)      ((c) >= my.claim || HAS(retired, my.claim))
#define MAY_HEAR(c)     (MAY_ACT && phase[c] == WON && c > role[me])

inline give_up(e) { phase[e] = LOST; newest[e] = 0; close_round(e) }

inline stop_leading() {
    proposed[me] = NOBODY; agreed[me] = 0; REMOVE(waiting, me); REMOVE(comparing, me); REMOVE(chosen, me);
    close_round(RECORD_ROUND(me));
#if UNSHARDED
    list_acks[me] = 0;
#endif
    WHEN(writer == me) writer = NOBODY; confirmed = 0 END
}

inline hear(c) {
    printf("%d replicates %d, the primary at epoch %d\n", me, candidate[c], c);
    for (k : 0 .. 3) {
        WHEN(candidate[k] == me)
            if
            :: phase[k] == WON -> ADD(retired, k)
            :: phase[k] != WON && k > c && REPLACES(k) == candidate[c] -> basis[k] = c
            :: else -> give_up(k)
            fi
        END
    }
    stop_leading();
    role[me] = c; RAISE(my.claim, c)
}

/* In-sync records (in_sync.py and sync_records.py) */

/* A replica joins only if it has all that the primary has acknowledged or inherited. */
#define STORED          (holders & ~unstored)
#define READY           (CAUGHT_UP && HAS(holders, me) && writer != me -> STORED | agreed[me] : 7)
/* It must also have connected. Only restarts depend on that. The model assumes that a connected replica has
 * not missed both of the last two claims. */
#define REPLICA(n)      ((n != me && candidate[role[n]] == me && role[n] >= basis[role[me]]) << n)
#define REPLICAS        (REPLICA(0) | REPLICA(1) | REPLICA(2))
#define ARE_KNOWN(set)  (!RESTARTS || !(set & ~(REPLICAS | agreed[me])))
/* Without ACKED_MEMBERS, the first successor assumes that node 0 has all the data that it has inherited. */
#define ASSUMED         (!ACKED_MEMBERS && role[me] == 1)
#define MAY_NAME(set)   (set && !HAS(set, me) && (!(set & ~READY) && ARE_KNOWN(set) || set == ASSUMED))
#define IS_PROPOSING    (HAS(waiting, me) && (!agreed[me] || members[proposed[me]] != agreed[me]))
#define LAST_RECORD     (RESTARTS -> last_record[me] : proposed[me])
#define HAS_VERSIONS    (LAST_RECORD != 3 * role[me] + 2)
#define MAY_PROPOSE(set) (MAY_ACT && proposals < RECORDS && IS_PRIMARY(me) && IS_AT_RISK(me) && \
    (set == ALONE(me) || MAY_NAME(set)) && !HAS(comparing, me) && HAS_VERSIONS && \
    (proposed[me] == NOBODY || set != agreed[me] && !IS_PROPOSING))

inline propose(set) {
    k = set;
    proposed[me] = (TERM(LAST_RECORD) == role[me] -> LAST_RECORD + 1 : 3 * role[me]);
#if RESTARTS
    last_record[me] = proposed[me];
    find_in_sync();
    ok = k == ALONE(me) && LATE_FORGETTING; /* Until that record is agreed, the last set has every write. */
    last_in_sync[me] = (ok -> (agreed[me] -> agreed[me] : found) : 0);
    REMOVE(last_in_sync[me], me);
#endif
    members[proposed[me]] = k;
    printf("%d proposes record %d of term %d with member bitmap %d\n", me, proposed[me], role[me], k);
    ADD(my.records, proposed[me]);
    ADD(waiting, me);
    close_round(RECORD_ROUND(me))
}

/* Sets `ok` unless a fence is above the term. Without SHARD_FENCE, a merged fence names only a primary, and
 * stops applying to the slots when that primary steps down. */
inline check_fences(term) {
    ok = true;
    for (i : 1 .. 3) {
        ok = ok && !(HAS(my.fences, i) && EPOCH(i) > EPOCH(term) &&
            (SHARD_FENCE || HAS(my.voted, i) || REPLACES(i) == candidate[term] || !HAS(retired, basis[i])))
    }
}

/* Sets `ok` unless this node knows of any attempt to replace the claim. */
inline check_owner(c) { check_fences(c); ok = ok && MAY_OWN(c) && !(my.records >> 3 * (c + 1)) }

inline agree(n) {
    agreed[n] = members[proposed[n]]; REMOVE(waiting, n);
    WHEN(agreed[n] == BIT(n) && (RESTARTS || SUCCESSOR_OF_LONE_PRIMARY))
        last_in_sync[n] = 0; ADD(were_alone, n)
    END
}

#define IS_NEWS(r)      (members[r] != NOBODY && !(SHARD_RECORD -> my.records >> r : HAS(my.records, r)))
#if UNSHARDED
#define SENDS_RECORD(n) ((HAS(waiting, n) || HAS_PLANS(n) && proposed[n] != NOBODY) && HAS(VOTERS(n), me))
#else
#define SENDS_RECORD(n) HAS(waiting, n)
#endif
#define MAY_STORE(n)    (SENDS_RECORD(n) && IS_AT_RISK(n) && MAY_ANSWER(RECORD_ROUND(n)))

inline store(r) {
    check_fences(TERM(r));
    if
    :: AUTHOR(r) == me -> ok = ok || !OWN_FENCE
    :: AUTHOR(r) != me && !IS_NEWS(r) -> ok = ok || (UNSHARDED || !KNOWN_RECORD_FENCE) && HAS(my.records, r)
    :: else -> ok = ok && (MAY_OWN(TERM(r)) || candidate[my.claim] == AUTHOR(r))
    fi;
    WHEN(ok)
        printf("%d stores record %d under list %d\n", name[me], r, my.list);
        RAISE(my.claim, TERM(r));
        ADD(my.records, r);
        answer(RECORD_ROUND(AUTHOR(r)));
        WHEN(ok) agree(AUTHOR(r)) END
    END
}

/* Sets `found` to the record that decides who may replace a primary, or to NOBODY. Without SHARD_RECORD, that
 * is its own, or that of a predecessor that lists it or that this node has voted to replace with it. */
inline find_record(primary) {
    found = NOBODY;
    for (i : 0 .. 11) {
        WHEN(HAS(my.records, i))
            ok = SHARD_RECORD || AUTHOR(i) == primary || HAS(members[i], primary);
            for (j : 1 .. 3) {
                ok = ok || HAS(my.fences, j) &&
                           candidate[j] == primary && REPLACES(j) == AUTHOR(i)
            }
            found = (ok -> i : (found != NOBODY && AUTHOR(found) == AUTHOR(i) -> NOBODY : found))
        END
    }
}

/* Elections, re-elections and epoch grants (candidate.py, reelection.py, epoch_grants.py and voter.py) */

#define HAS_FIT_DATA    (!HAS(unproven, me) || HAS(chosen, me) || !PROVEN_CANDIDATE)
#define MAY_STAND(e)    (MAY_ACT && !phase[e] && HAS(CANDIDATES, 3 * (e - 1) + me) && \
    EPOCH(e) > EPOCH(role[me]) && (IS_PRIMARY(me) || e != GRANT && HAS_FIT_DATA))

inline stand(e) {
    printf("%d asks for epoch %d to replace the claim at epoch %d\n", me, EPOCH(e), role[me]);
    for (k : 1 .. 3) {
        WHEN(candidate[k] == me && phase[k] == ASKING && !GRANT) give_up(k) END
    }
    phase[e] = ASKING; candidate[e] = me; basis[e] = role[me]; running = e
}

/* A winner keeps the records of its votes. The other configurations leave that to STRAY_RECORDS. */
#define LEARNS_RECORDS  (UNSHARDED || RESTARTS)
#define MAY_WIN(e)      (MAY_ACT && phase[e] == HAS_MAJORITY && candidate[e] == me && e > role[me])

inline win(e) {
    printf("%d is primary at epoch %d\n", me, EPOCH(e));
    REACHED(OVERTAKEN_WINNER, IS_PRIMARY(me) && e - 1 > role[me] && phase[e - 1] == WON);
    REACHED(THIRD_ELECTION, acknowledged && phase[1] == WON && phase[2] == WON);
    REACHED(SUCCESSOR_OF_LONE_PRIMARY, acknowledged && !IS_PRIMARY(me) && HAS(were_alone, REPLACES(e)));
    REACHED(HAND_OVER, acknowledged && HAS(chosen & unproven, me) && !HAS(holders, REPLACES(e)));
    WHEN(LEARNS_RECORDS && !IS_PRIMARY(me))
        WHEN(WINNER_RECORDS) ADD(my.records, newest[e]) END;
        REMOVE(unproven, me); REMOVE(chosen, me)
    END;
    newest[e] = 0;
    phase[e] = WON; role[me] = e; RAISE(my.claim, e); synced_at[me] = NOBODY;
    WHEN(proposed[me] != NOBODY) propose(members[proposed[me]]) END;
#if UNSHARDED
    REACHED(ELECTION_BY_NEW_MEMBERS, acknowledged && !(voters[list_of[me]] & LIST_0));
    WHEN(NEW_TERM_LIST && TERM(list_of[me]) < e) issue(voters[list_of[me]]) END;
#endif
    WHEN(FRESH_ACKS && e != GRANT && writer == me) confirmed = 0 END;
    WHEN(NEW_TERM_RECORD && e != GRANT) agreed[me] = 0 END
}

#define MAY_VOTE(e)     (phase[e] == ASKING && MAY_ANSWER(e))
#define NAMES(r, n)     (AUTHOR(r) == n || HAS(members[r], n))
#define HAS_RIVAL_DATA(n, r) (HAS(members[r], n) && synced_at[n] < TERM(r) && \
    candidate[synced_at[n]] != AUTHOR(r) && !HAS(chosen, n))

inline decide(e) {
    phase[e] = (NO_RIVAL_DATA && HAS_RIVAL_DATA(candidate[e], newest[e]) -> LOST : HAS_MAJORITY);
    WHEN(!LEARNS_RECORDS) newest[e] = 0 END
}

inline vote(e) {
    find_record(REPLACES(e));
    ok = found == NOBODY || NAMES(found, candidate[e]) || IS_REELECTION(e) && basis[e] > TERM(found);
#if STRAY_RECORDS
    /* A record that the candidate forwards from another vote admits it, even if this voter cannot store it. */
    for (i : 3 * basis[e] .. 3 * basis[e] + 2) {
        WHEN(!ok && members[i] != NOBODY && HAS(members[i], candidate[e]) && (i > found || !NEWER_FORWARDED))
            ok = true; found = i
        END
    }
#endif
    for (i : 1 .. 3) {
        ok = ok && !(HAS(my.voted, i) && (EPOCH(i) == EPOCH(e) ||
            i > e && REPLACES(i) == REPLACES(e) && (HAS(my.fences, i) || !WITHDRAWALS)))
    }
#if UNSHARDED
    j = list_of[candidate[e]];
    ok = ok && HAS(voters[j], me) && (j >= list_of[me] || !CURRENT_LIST);
    WHEN(ok && EPOCH(e) > my.floor && MAY_OWN(basis[e])) take_list(j) END;
#endif
    WHEN(ok && EPOCH(e) > my.floor && MAY_OWN(basis[e]) || !NO_REPEATED_VOTE && HAS(my.voted, e))
        printf("%d votes for %d in epoch %d under list %d\n", name[me], candidate[e], EPOCH(e), my.list);
        RAISE(my.claim, basis[e]);
        ADD(my.voted, e); ADD(my.fences, e); RAISE(my.epoch, EPOCH(e));
        WHEN(found != NOBODY && (TERM(found) > 0 || LEARNS_RECORDS)) RAISE(newest[e], found) END;
        answer(e);
        WHEN(ok)
            decide(e);
            REACHED(ELECTION_BY_LAST_LIST, acknowledged && my.list == CHANGES);
            REACHED(ELECTION_BY_STALE_LIST, my.list < node[ALL - 1].list)
        END
    END
}

/* A replica has its votes withdrawn once it no longer runs, even if it has won and been overtaken. */
#define MAY_WITHDRAW(e) (running == NOBODY && HAS(my.fences, e) && !IS_REELECTION(e) && \
    (phase[e] != WON || candidate[role[candidate[e]]] == REPLACES(e)))

inline withdraw(e) {
    printf("%d withdraws its vote in epoch %d\n", name[me], EPOCH(e));
    WHEN(phase[e] != WON && FINAL_WITHDRAWAL) give_up(e) END;
    REMOVE(my.fences, e)
}

/* A grant sets no fence. The primary does not save its own: it adds it last, and takes the epoch at once. */
inline grant(e) {
    check_owner(basis[e]);
    if
    :: candidate[e] == me && e > role[me] && (ok || !OWN_GRANT_FENCE) ->
        answer(e);
        if
        :: ok -> win(e)
        :: else -> is_over = true
        fi
    :: candidate[e] != me && ok ->
        printf("%d grants epoch %d to %d under list %d\n", name[me], e, candidate[e], my.list);
        RAISE(my.claim, basis[e]);
        ADD(my.voted, e); RAISE(my.epoch, e);
        answer(e);
        WHEN(ok) phase[e] = HAS_MAJORITY END
    :: else
    fi
}

/* Voter changes (voter_agreement.py). Paxos has chosen LIST_1 to follow LIST_0, and LIST_2 to follow that. */

inline merge(to, from) {
    WHEN(MERGED_RECORDS) node[to].records = node[to].records | node[from].records END;
    WHEN(MERGED_FENCES) node[to].fences = node[to].fences | node[from].fences END;
    WHEN(MERGED_CLAIMS) RAISE(node[to].claim, node[from].claim) END;
    RAISE(node[to].epoch, node[from].epoch)
}

/* Each change has its own proposer, or one change has two. A proposer adopts the list with a majority. */
#define PROPOSED_LIST(p) (CHANGES == 2 -> p - NODES + 1 : 1)
#define MAY_ACCEPT(p)   (p < PROPOSERS && !node[NODES + p].list && HAS(my.listed, my.list) && \
    PROPOSED_LIST(NODES + p) == my.list + 1 && MAY_RUN(CHANGE_ROUND(NODES + p)) && \
    !(my.answers & ANSWERS(CHANGE_ROUND(NODES + p))))

inline accept(p) {
    printf("%d accepts list %d from %d\n", name[me], my.list + 1, p);
    my.frozen = FREEZE;
    merge(p, me);
    answer(CHANGE_ROUND(p));
    WHEN(ok) node[p].list = PROPOSED_LIST(p) END
}

#define IS_BEHIND(n, p) (node[p].list > node[n].list && HAS(node[n].listed, node[p].list))
#define MAY_ADOPT(p)    (p < PROPOSERS && running == NOBODY && IS_BEHIND(me, NODES + p))

inline adopt(n, p) {
    printf("%d adopts list %d from %d\n", name[n], node[p].list, p);
    WHEN(LIST_WITH_KNOWLEDGE) merge(n, p) END;
    node[n].list = node[p].list; node[n].frozen = false;
    WHEN(EPOCH_FLOOR) node[n].floor = node[n].epoch END
}

/* Replication (engine/write_acks.py) */

#define SOURCE          candidate[role[me]]
/* The replication stream brings the claim before an ack counts. An epoch grant overtakes nobody. */
#define KNOWS_EPOCH     (!KNOWN_EPOCH || role[me] == role[SOURCE] || \
    role[SOURCE] == GRANT && role[me] == basis[GRANT])
#define IS_WAITED_FOR   (proposed[SOURCE] != NOBODY && HAS(agreed[SOURCE] | members[proposed[SOURCE]], me))
#define MAY_CONFIRM     (IS_WAITED_FOR && !HAS(confirmed, me) && KNOWS_EPOCH)
#define IS_LINKED       (MAY_ACT && SOURCE != me && IS_PRIMARY(SOURCE) && \
    !(HAS(comparing, SOURCE) && NO_EARLY_SYNC))
#define MAY_SYNC        (IS_LINKED && (HAS(holders, me) != HAS(holders, SOURCE) || \
    writer == SOURCE && MAY_CONFIRM || synced_at[me] < role[me] || HAS(unproven, me)))
/* The write takes effect when its first replica gets it. */
#define MAY_WRITE       (!written && IS_LINKED && agreed[SOURCE] && MAY_CONFIRM && IS_AT_RISK(SOURCE))

inline sync() {
    printf("%d copies the data of %d\n", me, SOURCE);
    ok = !HAS(holders, SOURCE) && (HAS(holders | unproven, me) || synced_at[me] != NOBODY);
    /* A replica that lacks a proof gets one only with an fsync. */
    WHEN(!HAS(holders, me) && !HAS(unproven, me)) unstored = unstored | DISKS << me END;
    REMOVE(unproven, me); REMOVE(chosen, me);
    synced_at[me] = (ok -> role[me] : NOBODY);
    holders = holders & ~BIT(me) | HAS(holders, SOURCE) << me;
    unstored = unstored & holders;
    WHEN(writer == SOURCE && MAY_CONFIRM && !(HAS(unstored, me) && STORED_BEFORE_ACK)) ADD(confirmed, me) END
}

inline write() {
    printf("%d executes the write\n", SOURCE);
    written = true; writer = SOURCE; holders = BIT(SOURCE); unstored = DISKS << SOURCE;
    WHEN(SOURCE != me) sync() END
}

/* With AUTO, a write may reach no replica at all. */
#define MAY_WRITE_ALONE (!written && MAY_ACT && agreed[me] && IS_AT_RISK(me) && \
    HAS(agreed[me] | members[proposed[me]], me))

/* A primary may have inherited or loaded a write that nobody has acknowledged. A reply that shows it waits as
 * that of a write does, and counts as its acknowledgement. */
#define MAY_READ        (MAY_ACT && agreed[me] && HAS(holders, me) && writer == NOBODY && !acknowledged)

inline read() { printf("%d reads the write\n", me); writer = me; confirmed = ASSUMED }

#define MAY_FSYNC       (MAY_ACT && HAS(unstored, me))

inline fsync() { printf("%d has the write on its disk\n", me); REMOVE(unstored, me) }

#define AWAITED(n)      ((AGREED_SET_ACKS * agreed[n] | PROPOSED_SET_ACKS * members[proposed[n]]) & ~BIT(n))

inline acknowledge() {
    WHEN(writer != NOBODY && agreed[writer] && !(AWAITED(writer) & ~confirmed) &&
         !(HAS(unstored, writer) && STORED_BEFORE_REPLY))
        printf("%d acknowledges the write\n", writer);
        REACHED(LONE_WRITE, holders == BIT(writer));
        REACHED(LONE_WRITE_ON_SUCCESSOR, holders == BIT(writer) && writer != 0);
        REACHED(WRITE_ON_SUCCESSOR, writer != 0);
        REACHED(WRITE_THAT_ITS_PRIMARY_LOST, writer != 0 && was_ahead);
        REACHED(WRITE_AFTER_REELECTION, role[writer] && IS_REELECTION(role[writer]));
        acknowledged = true; writer = NOBODY; confirmed = 0
    END
}

/* The properties */

inline check() {
    for (i : 0 .. 3) { WHEN(phase[i] == WON) found = candidate[i] END }
    WHEN(acknowledged && !HAS(holders | comparing, found)) printf("write lost\n"); assert(false) END;
    WHEN(SAME_EPOCH && phase[2] == WON && phase[3] == WON) printf("two winners\n"); assert(false) END
}
