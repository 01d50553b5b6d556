"""What a replay without the bad writes makes of later ones."""

import pytest

from starling.tools.lib.archives.selection import CommandFilter
from starling.tools.undo.replay import Dependents
from tests.support.local import NOW_MS
from tests.tools.undo.replays import (
    STEP_MS,
    assert_values,
    room,  # noqa: F401 - a fixture
    undo,
)

TRANSFER = "MULTI; DECRBY a 40; INCRBY b 40; EXEC"
FAR = 4_000_000_000_000
ITEMS = "[1,2]"
COUNTS = "CMS.INITBYDIM a 9 2; CMS.INITBYDIM b 9 2"


def undone(number, pair):
    """Returns what an earlier undo of one write has sent."""
    note = f"starling undo of {NOW_MS + STEP_MS}-stream-{number}"
    return f"MULTI; sET {pair.split()[0]} '{note}'; sET {pair}; EXEC"


@pytest.mark.parametrize(
    ("before", "bad", "later", "expected"),
    [
        ("SET w 100", "SET w 0", "DECRBY w 7; INCR w", "SET w 94"),
        ("SET w 10.5", "DEL w", "INCRBYFLOAT w 0.1; INCRBYFLOAT w -3", "SET w 7.6"),
        ("HSET h a 1.5 b x", "HSET h a 0", "HINCRBYFLOAT h a 0.25; HSET h b y", "HSET h a 1.75 b y"),
        ("MSET a 60 b 41", TRANSFER, "MULTI; DECR b; INCR c; EXEC", "MSET a 60 b 40 c 1"),
        ("RPUSH todo 1 2", "LMOVE todo doing LEFT RIGHT", "RPUSH todo 3", "RPUSH todo 1 2 3"),
        ("RPUSH q 1 2 3", "LMOVE q d LEFT RIGHT", "LMOVE q d LEFT RIGHT; LREM d 1 2", "RPUSH q 1 3"),
        ("RPUSH q a b", "FLUSHALL", "RPUSH q x y x z; LPOP q; RPOP q", "RPUSH q a b y x"),
        ("LPUSH q a b", "FLUSHALL", "LPUSH q x y z; RPOP q 2; BRPOPLPUSH q d 0", "LPUSH q a b; LPUSH d z"),
        ("ZADD z 1 a 2 b", "ZREM z a", "ZADD z 3 c; ZPOPMIN z; ZINCRBY z 1 c", "ZADD z 1 a 4 c"),
        ("ZADD z 1 a", "DEL z", "ZADD z 2 b 3 c 4 d; ZPOPMIN z 2", "ZADD z 1 a 4 d"),
        ("SADD s a b", "SREM s a", "SMOVE s t b", "SADD s a; SADD t b"),
        ("XADD x 1-1 f v", "DEL x", "XADD x MAXLEN ~ 100 2-1 f v", "XADD x 1-1 f v; XADD x 2-1 f v"),
        ("RPUSH l a b", "RPUSH l x", "RPUSH l c; LTRIM l -3 -1", "RPUSH l a b c"),
        ("SET a 1", "INCR a", "RENAME a b; COPY b c DB 1", "SET b 1; SELECT 1; SET c 1"),
        ("SADD a 1; SADD b 2", "SADD a 9", "SUNIONSTORE c a b", "SADD a 1; SADD b 2; SADD c 1 2"),
        (
            "JSON.SET j $ '{\"n\":5}'",
            "JSON.SET j $.n 0",
            "JSON.NUMINCRBY j $.n 1",
            "JSON.SET j $ '{\"n\":6}'",
        ),
        ("SET k a", f"PEXPIREAT k {FAR}", "SET k b KEEPTTL", "SET k b"),
        ("SET k a", "EXPIRE k 5", "GET k", "SET k a"),
        ("SET k 5 EX 15", "PERSIST k", "INCR k", "SET k 1"),
        ("HSET h a 1 b 2; HEXPIRE h 15 FIELDS 1 a", "HSET h a 7", "HINCRBY h a 1", "HSET h a 1 b 2"),
        ("HSET h a 1 b 2", "HEXPIRE h 5 FIELDS 1 a", "HGETALL h", "HSET h a 1 b 2"),
        ("SET k 1", "INCR k; DECR k", "SET k 5", "SET k 5"),
        ("MSET k a j b; MOVE j 1", "SWAPDB 0 1", "", "SET k a; SELECT 1; SET j b"),
        ("SET k 1", "INCR k", "SWAPDB 0 1", "SELECT 1; SET k 1"),
        ("SET k 1", "MULTI; FLUSHDB; SET j 1; EXEC", "INCR k", "SET k 2"),
        ("SET k 1", "SET k 7", f"INCR k | {undone(0, 'k 2')} | INCR k", "SET k 3"),
        ("SET k 9", "DECR k; DECR k", undone(0, "k 8"), "SET k 9"),
        ("SET k 9", "FLUSHALL", "sET k 9 NX; INCR k", "SET k 10"),
        ("SET w 100", "INCRBYFLOAT w 999999", "INCRBYFLOAT w -0.1", "SET w 99.9"),
        ("HSET h a 1", f"HPEXPIREAT h {FAR} FIELDS 1 a", "HINCRBYFLOAT h a 1.5", "HSET h a 2.5"),
        ("SET k 1", f"PEXPIREAT k {FAR}", f"SET k 2 PXAT {FAR}", "SET k 2"),
        ("XADD x 1-1 f v", "DEL x", "XADD x MINID ~ 0 5-1 f v", "XADD x 1-1 f v; XADD x 5-1 f v"),
        ("XADD x 1-1 f v", "DEL x", "XADD x MAXLEN 1 5-1 f v", "XADD x 5-1 f v"),
        (
            "TS.ADD t 1 5",
            "TS.INCRBY t 99 TIMESTAMP 1",
            "TS.DECRBY t 2 TIMESTAMP 3",
            "TS.ADD t 1 5; TS.ADD t 3 3",
        ),
        ("TS.ADD t 1 5", "TS.ADD t 2 9", "TS.MADD t 3 1 t 4 1; TS.DEL t 3 3", "TS.ADD t 1 5; TS.ADD t 4 1"),
        ("TS.ADD t 1 5", "DEL t", "TS.ADD t 2 6", "TS.ADD t 1 5; TS.ADD t 2 6"),
        ("TS.ADD t 1 5", "TS.ADD t 2 9", "TS.ALTER t LABELS a b", "TS.ADD t 1 5 LABELS a b"),
        ("ARSET r 0 a b c", "ARSET r 0 x", "ARSET r 1 d e; ARMSET r 5 f; ARDEL r 2", "ARMSET r 0 a 1 d 5 f"),
        ("ARSET r 0 a b c d", "ARDEL r 1", "ARDELRANGE r 0 0 9 3", "ARSET r 1 b c"),
        ("ARINSERT r a", "ARINSERT r x", "ARINSERT r b; ARRING r 2 c", "ARRING r 2 a b c"),
        ("ARINSERT r a", "ARSET r 3 x", "ARSEEK r 7", "ARINSERT r a; ARSEEK r 7"),
        ("CF.ADD c a", "CF.ADD c x", "CF.INSERT c ITEMS b; CF.DEL c a", "CF.INSERT c ITEMS a b; CF.DEL c a"),
        ("TOPK.RESERVE k 2", "TOPK.ADD k x", "TOPK.INCRBY k a 3", "TOPK.RESERVE k 2; TOPK.INCRBY k a 3"),
        *(
            (before, bad, later, f"{before}; {later}")
            for before, bad, later in (
                (COUNTS, "CMS.INCRBY a x 9", "CMS.INCRBY a y 1; CMS.MERGE b 1 a; CMS.MERGE b 2 a b"),
                ("TDIGEST.CREATE a", "TDIGEST.ADD a 99", "TDIGEST.ADD a 1; TDIGEST.MERGE b 1 a"),
            )
        ),
    ],
)
def test_later_writes_survive(before, bad, later, expected):
    values, conflicts = undo(before, bad, later)
    assert not conflicts
    assert_values(values, expected)


@pytest.mark.parametrize(
    ("before", "bad", "later", "keys", "merged", "overwritten"),
    [
        ("SET w 100", "SET w 0", "SET w -7", "w", "SET w -7", "SET w 100"),
        ("MSET a 60 b 41", TRANSFER, "SET b 41", "ab", "MSET a 60 b 41", "MSET a 60 b 41"),
        ("MSET a 60 b 41", TRANSFER, "MSET b 80 c 1", "ab", "MSET a 60 b 80 c 1", "MSET a 60 b 41"),
        ("MSET a 1 b 2", "DEL a b", "SET a 3 NX", "ab", "MSET a 3 b 2", "MSET a 1 b 2"),
        ("HSET h a 1 b 2", "FLUSHDB", "HSET h a 3", "h", "HSET h a 3 b 2", "HSET h a 1 b 2"),
        ("SET k 1", "INCR k", "FLUSHALL", "k", "", None),
        ("RPUSH q a", "LPUSH q x", "LMOVE q d LEFT LEFT", "dq", None, "RPUSH q a"),
        ("RPUSH q a", "DEL q", "RPUSH q x y; LTRIM q 1 -1", "q", None, "RPUSH q a x y"),
        ("HSET k a 1", "SET k x", "APPEND k y", "k", None, "HSET k a 1"),
        ("MSET a 60 b 41", TRANSFER, "RENAME b c; SET c 1", "abc", "MSET a 60 c 1", "MSET a 60 c 41"),
        (
            f"JSON.SET j $ {ITEMS}",
            "JSON.DEL j $[0]",
            "JSON.NUMINCRBY j $[0] 5",
            "j",
            None,
            f"JSON.SET j $ {ITEMS}",
        ),
        ("JSON.SET j $ {}", "JSON.SET j $.a {}", "JSON.SET j $.a.b 5", "j", None, "JSON.SET j $ {}"),
        ("SET w 100", "SET w 1e20", "INCRBYFLOAT w -3", "w", None, "SET w 100"),
        ("MSET a 1 b 2", "INCR a; DEL b", "RENAMENX a b", "ab", None, "MSET a 1 b 2"),
        ("HSET h a 1", f"HPEXPIREAT h {FAR} FIELDS 1 a", "HSET h a 2", "h", "HSET h a 2", "HSET h a 1"),
        ("TS.CREATE t", "TS.ADD t 1 9", "TS.ADD t 1 2 ON_DUPLICATE MIN", "t", "TS.ADD t 1 2", "TS.CREATE t"),
        ("TS.ADD t 1 1", "TS.ADD t 2 9", "TS.DEL t - +", "t", "TS.CREATE t", "TS.ADD t 1 1"),
        ("TS.ADD t 1 1", "TS.DEL t 1 1", "TS.MADD t 1 2", "t", None, "TS.ADD t 1 1"),
        (
            "TS.CREATE t",
            "TS.ALTER t RETENTION 1",
            "TS.ALTER t RETENTION 2",
            "t",
            "TS.CREATE t RETENTION 2",
            "TS.CREATE t",
        ),
        ("ARSET r 0 a", "ARSET r 1 x", "ARSET r 0 b c", "r", "ARSET r 0 b c", "ARSET r 0 a"),
        ("ARSET r 0 a b", "ARSET r 5 x", "ARDELRANGE r 0 0 4 6", "r", "ARSET r 1 b", "ARSET r 0 a b"),
        (COUNTS, "DEL a", "CMS.INITBYDIM a 9 2", "a", None, COUNTS),
    ],
)
def test_a_dependent_write_makes_all_keys_of_the_bad_one_conflicts(
    before, bad, later, keys, merged, overwritten
):
    values, conflicts = undo(before, bad, later)
    assert sorted(conflicts) == [*keys]
    assert all(f"depend on a bad one: {NOW_MS + 2 * STEP_MS}-stream-" in each for each in conflicts.values())
    assert_values(values, f"{before};{bad};{later}")
    for dependents, expected in ((Dependents.KEEP, merged), (Dependents.DISCARD, overwritten)):
        values, conflicts = undo(before, bad, later, dependents)
        assert sorted(conflicts) == [*keys] * (expected is None)
        assert_values(values, f"{before};{bad};{later}" if expected is None else expected)


def test_a_key_that_match_leaves_out_stops_the_whole_write():
    values, conflicts = undo(
        "MSET a 60 b 41 aa 1", f"{TRANSFER}; INCR aa", "", commands=CommandFilter([], [b"a*"])
    )
    assert conflicts.keys() == {"a", "b"} and all('--match leaves out "b"' in it for it in conflicts.values())
    assert_values(values, "MSET a 20 b 81 aa 1")


def test_overwrite_brings_back_nothing_of_a_good_flush():
    later = "LMOVE q d LEFT RIGHT; FLUSHALL"
    values, conflicts = undo("RPUSH q a", "RPUSH q bad", later, Dependents.DISCARD)
    assert not conflicts
    assert_values(values, "")


def test_a_key_that_ends_as_it_began_need_not_match():
    bad = "MULTI; DECR a; SET lock 1; DEL lock; EXEC"
    values, conflicts = undo("SET a 5", bad, "", keys={(0, b"a")})
    assert not conflicts
    assert_values(values, "SET a 5")


@pytest.mark.parametrize("dependents", Dependents)
@pytest.mark.parametrize("later", [undone(7, "k 9"), "sET k 9"])
def test_an_undo_of_other_writes_is_a_conflict_even_if_it_gives_the_same_value(later, dependents):
    values, conflicts = undo("SET k 9", "DECR k", later, dependents)
    assert "an earlier undo has taken back" in conflicts["k"]
    assert_values(values, "SET k 9")


def test_the_result_of_a_sort_by_other_keys_is_unknown():
    _, conflicts = undo("RPUSH l 1 2; MSET w_1 9 w_2 3; SORT l BY w_* GET w_* STORE d", "DEL d", "")
    assert "a SORT has computed it" in conflicts["d"]


def test_only_deleted_takes_each_key_by_itself():
    bad = "DEL a b c; MULTI; DEL d; SET d 2; EXEC; SET e 1"
    chosen = CommandFilter([], [b"[abde]"])
    values, conflicts = undo("MSET a 1 b 1 c 1 d 1", bad, "SET a 2", only_deleted=True, commands=chosen)
    assert conflicts.keys() == {"a"}
    assert_values(values, "MSET a 2 b 1 d 2 e 1")


def test_an_expiry_does_not_name_the_write_that_found_it():
    values, conflicts = undo(
        "SET k 5 EX 5", "MULTI; INCR k; INCR j; EXEC", "", commands=CommandFilter([b"DEL"])
    )
    assert not conflicts
    assert_values(values, "MSET k 1 j 1")
