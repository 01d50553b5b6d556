"""`starling archive log` and the marks of `list`, on virtual time."""

import json
import re
from random import Random

import pytest

from starling.protocol.archiving import FLOAT_SET, MOVED_DEL, UNDO_SET
from starling.protocol.resp.inline import split_args
from starling.tools.archive.log import selected, show_log
from starling.tools.archive.summary import Summary
from starling.tools.archive.timeline import timeline
from starling.tools.lib.archives.catalog import show_time
from starling.tools.lib.archives.selection import CommandFilter, period
from starling.tools.lib.archives.writes import written_keys
from starling.tools.lib.errors import AdminError
from starling.tools.undo.period import checked_period, last_flush
from tests.tools.lib.archiver.fakes import World


@pytest.fixture
def world():
    world = World(shards=2).start()
    for node in world.nodes:
        node.state.database, node.state.keys = 0, 50_000
    world.run(3)
    return world


@pytest.fixture
def log(world, capsys):
    def run(from_ms=None, to_ms=None, patterns=(), names=(), only_summary=False, as_json=False):
        catalog = world.catalog()
        times_ms = period(catalog, from_ms, to_ms)
        batches = selected(catalog, *times_ms, CommandFilter(names, patterns))
        show_log(batches, Summary(*times_ms), only_summary=only_summary, as_json=as_json)
        return capsys.readouterr().out.splitlines()

    return run


def write_at(node, after_ms, *argv):
    node.early_ms = -after_ms
    node.write(*argv)
    node.early_ms = 0


def test_writes_have_their_times_and_databases(world, log):
    start_ms, (a, b) = world.time_ms, world.nodes
    write_at(a, 300, b"set", b"cart:1", b'"\\\r\n\t\a\b\xff \\x07')
    write_at(a, 500, b"SELECT", b"3")
    write_at(a, 500, b"DEL", b"x", b"cart:2")
    write_at(b, 400, b"MULTI")
    write_at(b, 400, b"XGROUP", b"CREATE", b"cart:3", b"g", b"0")
    write_at(b, 400, b"EXEC")
    write_at(b, 450, MOVED_DEL, b"cart:4")
    write_at(b, 450, b"RESTORE-ASKING", b"cart:5", b"0", b"")
    world.run(2)
    lines = log(patterns=[b"cart:*"])
    assert [re.sub(r" \d{13}-\S+", "", each) for each in lines[:4]] == [
        rf'{show_time(start_ms + 300)} [0 a:1] "SET" "cart:1" "\"\\\r\n\t\a\b\xff \\x07"',
        f'{show_time(start_ms + 400)} [0 b:1] "XGROUP" "CREATE" "cart:3" "g" "0"',
        f'{show_time(start_ms + 500)} [3 a:1] "DEL" "x" "cart:2"',
        "3 writes.",
    ]
    assert [*map(json.loads, log(start_ms + 500, start_ms + 500, as_json=True))] == [
        {
            "time": show_time(start_ms + 500),
            "id": lines[2].split()[1],
            "database": 3,
            "node": "a:1",
            "command": ["DEL", "x", "cart:2"],
        }
    ]


def test_a_transaction_has_the_time_of_its_end(world, log):
    start_ms, node = world.time_ms, world.nodes[0]
    for after_ms, commands in (
        (300, b"INCR a,MULTI,FLUSHALL,SELECT 3,INCR b"),
        (301, b"INCR c"),
        (302, b"EXEC,MULTI,INCR d"),
        (303, b"EXEC,INCR e"),
    ):
        for each in commands.split(b","):
            write_at(node, after_ms, *each.split())
    world.run(2)
    expected = [(300, 0, "a"), (302, 0, "FLUSHALL"), (302, 3, "b"), (302, 3, "c")]
    expected += [(303, 3, "d"), (303, 3, "e")]
    lines = map(json.loads, log(start_ms + 300, start_ms + 303, as_json=True))
    assert [(each["time"], each["database"], each["command"][-1]) for each in lines] == [
        (show_time(start_ms + after_ms), *rest) for after_ms, *rest in expected
    ]


def test_a_mistyped_command_is_refused(log):
    with pytest.raises(AdminError, match='not "FLUSHAL"'):
        log(names=[b"FLUSHAL"])


def test_any_bytes_can_be_read_back(world, log):
    random = Random(1)
    commands = [[b"RPUSH", b"", *(random.randbytes(size) for size in (0, 1, 9, 70_000))] for _ in range(3)]
    for each in commands:
        world.nodes[0].write(*each)
    world.run(1)
    assert [split_args(each.encode())[4:] for each in log(names=[b"RPUSH"])[:3]] == commands
    lines = map(json.loads, log(names=[b"RPUSH"], as_json=True))
    assert [[arg.encode(errors="surrogateescape") for arg in each["command"]] for each in lines] == commands


def test_a_bad_deploy_stands_out_among_countless_prefixes(world, log):
    for number in range(3000):
        world.nodes[0].write(
            b"HSET", b"user:%b:cart" % bytes(97 + int(each) for each in str(number)), b"f", b"v"
        )
    world.run(1)
    began_ms = world.time_ms
    for after_ms in (100, 900):
        write_at(world.nodes[1], after_ms, b"SET", b"shop:%d" % after_ms, b"bad")
    world.nodes[0].write(b"FLUSHDB")
    world.run(2)
    summary = json.loads(*log(only_summary=True, as_json=True))
    assert len(summary["kinds"]) < 1010
    assert summary["kinds"][0]["command"] == "FLUSHDB"
    assert sum(each["writes"] for each in summary["times"]) == summary["writes"] > 3003
    (row,) = (each for each in log(only_summary=True) if each.endswith('SET "shop:*"'))
    assert row.split()[:3] == ["2", show_time(began_ms + 100), show_time(began_ms + 900)]


@pytest.mark.parametrize(
    ("keys", "prefixes"),
    [
        (":1:page:7 :1:page:8 :1:session:7", {":1:page:": 2, ":1:session:": 1}),
        (
            "shop:1:page:7 shop:2:page:8 api:v1:token:9",
            {"shop:1:page:": 1, "shop:2:page:": 1, "api:v1:token:": 1},
        ),
        (
            ":1:django.contrib.sessions.cachex7 :1:django.contrib.sessions.cacheyz8",
            {":1:django.contrib.sessions.": 2},
        ),
        ("user:1:cart:a user:2:cart:a user:3:name", {"user:": 3}),
        ("user:1:cart:a user:17:cart:a", {"user:": 2}),
    ],
)
def test_a_version_is_part_of_the_prefix_and_an_id_is_not(world, log, keys, prefixes):
    for key in keys.encode().split():
        world.nodes[0].write(b"INCR", key)
    world.run(1)
    kinds = json.loads(*log(names=[b"INCR"], only_summary=True, as_json=True))["kinds"]
    assert {each["prefix"]: each["writes"] for each in kinds} == prefixes


def test_only_the_destination_counts_as_written():
    assert written_keys([b"SUNIONSTORE", b"to", b"a", b"b"]) == [b"to"]
    assert written_keys([b"RENAME", b"a", b"b"]) == [b"a", b"b"]


def test_each_write_has_one_id_whatever_the_options(world, log):
    start_ms, (a, b) = world.time_ms, world.nodes
    for each in b"INCR a,MULTI,INCR b,SET c 1,EXEC,FLUSHALL,INCR d".split(b","):
        write_at(a, 300, *each.split())
    write_at(b, 300, b"INCR", b"e")
    world.run(2)

    def ids(*period_ms, **options):
        lines = map(json.loads, log(*period_ms, as_json=True, **options))
        return {"".join(each["command"][1:2]): each["id"] for each in lines}

    found = ids(start_ms + 300, start_ms + 300)
    assert found["b"] == found["c"] and len({*found.values()}) == 5
    assert found.items() <= ids().items()
    assert ids(names=[b"INCR"], patterns=[b"d"]) == {"d": found["d"]}


def test_a_float_increment_and_an_undo_are_no_sets(world, log):
    for name in (FLOAT_SET, UNDO_SET, b"set"):
        world.nodes[0].write(name, b"wallet", b"1.5")
    world.run(1)
    for name, end in ((b"incrbyfloat", " (INCRBYFLOAT)"), (b"undo", " (UNDO)"), (b"set", "")):
        line, count, *_ = log(names=[name], patterns=[b"wallet"])
        assert line.endswith(f'"SET" "wallet" "1.5"{end}') and count == "1 write."
    assert json.loads(*log(names=[b"UNDO"], as_json=True))["origin"] == "UNDO"


def test_a_period_cannot_end_while_a_shard_is_silent(world):
    start_ms, world.nodes[0].answers = world.time_ms, False
    world.run(3)
    with pytest.raises(AdminError, match="could not reach the primary of the slots 0-8191"):
        checked_period(world.catalog(), start_ms - 500, world.time_ms - 1500)


def marks(world, *steps):
    """Each step has the keys that clients create and delete in a second. Returns the marks in seconds."""
    start_ms, state = world.time_ms, world.nodes[0].state
    for created, deleted, *flushes in steps:
        state.keys, state.deletions = state.keys + created - deleted, state.deletions + deleted
        state.flushes += len(flushes)
        world.run(1)
    seconds = {show_time(start_ms + 1000 * each): each for each in range(len(steps) + 1)}
    found = (each for each in timeline(world.catalog(), world.time_ms) if each["kind"] != "restorable")
    return [(each["kind"], seconds[each["from"]], seconds[each["to"]]) for each in found]


CALM = [(0, 0)] * 20
QUEUE = [(500, 520), (530, 500), (490, 500), (500, 495)] * 5


@pytest.mark.parametrize(
    ("steps", "expected"),
    [
        ([*CALM, (0, 30), *[(0, 2500)] * 12, (0, 10), *CALM], [("drop", 20, 34)]),
        ([*QUEUE, *[(500, 3000)] * 12, *QUEUE], [("drop", 19, 33)]),
        ([*CALM, *[(0, 2000), (0, 0), (0, 0)] * 5, *CALM], [("drop", 20, 33)]),
        ([*CALM, (0, 13_000), *CALM, (0, 13_000)], [("drop", 20, 21), ("drop", 41, 42)]),
        ([(0, 13_000), (0, 5, "flush"), (0, 5, "flush"), (0, 0)], [("drop", 0, 1), ("flush", 1, 3)]),
        ([*CALM, (-40_000, 0)], [("drop", 20, 21)]),
        ([*QUEUE, *[(-2000, 0)] * 10, *QUEUE], []),
    ],
    ids=["job", "beside a queue", "in bursts", "at once", "flush", "restart", "expiry"],
)
def test_drops_are_marked_from_their_beginning(world, steps, expected):
    assert marks(world, *steps) == expected


@pytest.mark.parametrize(
    ("pause_s", "shards", "count"), [(4, "ab", 2), (4, "aba", 0), (4, "abb", 1), (700, "ab", 1)]
)
def test_the_last_flush_has_each_shard_once(world, pause_s, shards, count):
    times_ms = []
    for name in shards:
        world.run(pause_s if times_ms else 1, step_ms=1000)
        node = world.nodes["ab".index(name)]
        write_at(node, 300, b"FLUSHALL")
        node.state.flushes += 1
        times_ms.append(world.time_ms + 300)
    world.run(3)
    if not count:
        with pytest.raises(AdminError, match="some twice"):
            last_flush(world.catalog())
        return
    from_ms, to_ms = last_flush(world.catalog())
    assert [each for each in times_ms if from_ms <= each <= to_ms] == times_ms[-count:]


def test_slots_that_were_given_up_are_marked(world):
    a, b = world.nodes
    a.answers, a.flags = False, frozenset({"master", "fail"})
    world.run(3)
    last_ms, b.state.slots = world.time_ms, [[100, 16383]]
    world.run(2)
    b.state.slots = [[0, 16383]]
    world.run(2)
    found = [each for each in timeline(world.catalog(), world.time_ms) if each["kind"] != "restorable"]
    assert {each["kind"] for each in found} == {"lost"}
    assert found[0]["from"] == show_time(last_ms)
