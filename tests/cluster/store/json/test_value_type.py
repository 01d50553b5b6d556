"""Documents in payloads and files, in generic commands, and in the node's management of memory."""

import json
import struct
from contextlib import suppress
from itertools import chain, repeat
from random import Random
from sys import getrefcount

import pytest

from starling import IS_COMPILED
from starling.cluster.spec.command import COMMANDS, command
from starling.cluster.store.defrag import defragment
from starling.cluster.store.dump import Loader, restore
from starling.cluster.store.footprint import Footprint
from starling.cluster.store.json.document import Document
from starling.cluster.store.json.memory import allocations
from starling.cluster.store.lazy_free import LazyFreeQueue
from starling.cluster.store.relocator import Relocator
from starling.extending import OK, run
from starling.protocol.keyslot import key_slot
from starling.protocol.rdb.errors import CorruptFile, CorruptPayload
from starling.protocol.rdb.writer import Writer
from tests.cluster.store.loading import load
from tests.support.json_requests import KEYS, JsonRequests
from tests.support.local import Local
from tests.support.newer_rdb import END, keyed, payload

pytestmark = pytest.mark.both_builds
compiled_only = pytest.mark.skipif(not IS_COMPILED, reason="needs the compiled build")

RECORDED = bytes.fromhex("078145e25238df912c0305127b2261223a5b312c322e352c22c3a9225d7d000c002914f7ceb1eca4d6")
"""RedisJSON 2.8's DUMP of {"a":[1,2.5,"é"]} on Redis 7.4."""
TYPE_ID = RECORDED[1:9]

CBOR = {
    "a26161016162820203": '{"a":1,"b":[2,3]}',
    "bf61610161629f0203ffff": '{"a":1,"b":[2,3]}',
    "85f4f5f680a0": "[false,true,null,[],{}]",
    "831bffffffffffffffff3903e71818": "[18446744073709551615,-1000,24]",
    "84f93e00fa47c35000fb7e37e43c8800759cf98000": "[1.5,100000.0,1e300,-0.0]",
    "8262225c62c3bc": '["\\"\\\\","ü"]',
    "83d8404201ffd8484201ffd84040": "[[1,255],[1,-1],[]]",
    "82d84542feffd84d42feff": "[[65534],[-2]]",
    "82d84644feffffffd84e44feffffff": "[[4294967294],[-2]]",
    "82d84748feffffffffffffffd84f48feffffffffffffff": "[[18446744073709551614],[-2]]",
    "83d85442003ed855440000c03fd85648" + struct.pack("<d", 0.1).hex(): "[[1.5],[1.5],[0.1]]",
    "da0001000044c03f00c0": "[1.5,-2.0]",
}
BAD_CBOR = ("", "0000", "f97e00", "a10101", "61ff", "4100", "c040", "d8554100", "9b" + "ff" * 8, "81" * 9999)
SHAPES = {
    "numbers": lambda: [*range(100_000)],
    "members": lambda: {f"name{at}": "x" * (at % 900) for at in range(3000)},
    "nested": lambda: [[{"id": at, "tags": [*range(500)]} for at in range(15)]] * 15,
    "one huge string": lambda: [*range(50_500), "x" * 3_000_000, *range(50_000)],
    "one huge array": lambda: {"id": 1, "text": "x" * 2000, "items": [*range(100_000)]},
}


def module_value(version, string, more=b""):
    writer = Writer(False, 10)
    writer.string(string)
    return b"\x07" + TYPE_ID + bytes([version, 5]) + writer.out + more + b"\0"


def split(local, shape):
    """Stores a document at `k`, and makes a path visit all of it."""
    local.call("JSON.SET", "k", "$", json.dumps(SHAPES[shape]()))
    assert local.call("JSON.GET", "k", "$..absent") == b"[]"
    return local.server.databases[0]


def test_payloads_are_those_of_the_module(local):
    assert local.call("RESTORE", "k", 0, RECORDED) == OK
    assert local.call("JSON.GET", "k") == '{"a":[1,2.5,"é"]}'.encode()
    assert local.call("DUMP", "k")[:-10] == RECORDED[:-10]


@pytest.mark.parametrize(
    ("version", "more"), [(3, b""), (2, b"\x02\x00"), (2, b"\x02\x01\x05\x01k\x05\x01i")]
)
def test_loaded_text_becomes_compact(version, more):
    value = module_value(version, b'{"a": 0, "\\u0061": 1E2}', more)
    assert restore(payload(9, value)).text() == b'{"a":100.0}'


@pytest.mark.parametrize("data", CBOR)
def test_cbor_is_read_and_passed_on_as_text(local, data):
    assert local.call("RESTORE", "k", 0, payload(14, module_value(4, bytes.fromhex(data)))) == OK
    assert local.call("JSON.GET", "k").decode() == CBOR[data]
    assert local.written[-1][3].startswith(RECORDED[:10])


def test_damage_is_refused(local):
    texts = (b"", b"[1,", b"1 2", b'"\xff"', b"[" * 256 + b"]" * 256)
    values = [module_value(3, text) for text in texts] + [module_value(3, b"1", b"\x02\x00")]
    for value in values + [module_value(4, bytes.fromhex(data)) for data in BAD_CBOR]:
        assert local.raw("RESTORE", "k", 0, payload(10, value)) == b"-ERR Bad data format\r\n"
        with pytest.raises(CorruptFile, match="JSON document"):
            load(b"REDIS0010" + keyed(b"k", value) + END, local.server.databases)


def test_a_fuzzed_payload_is_refused_or_valid():
    random = Random(1)
    seeds = [module_value(4, bytes.fromhex(data)) for data in CBOR] + [RECORDED[:-10]] * 3
    for _ in range(10_000):
        value = bytearray(random.choice(seeds))
        for _ in range(random.randint(1, 3)):
            value[random.randrange(9, len(value))] = random.randrange(256)
        with suppress(CorruptPayload):
            json.loads(restore(payload(10, bytes(value))).text(), parse_constant=pytest.fail)


def test_the_modules_own_data_is_skipped_without_a_warning(local):
    loader = Loader(local.server.databases, [])
    loader.feed(b"REDIS0012\xf7" + TYPE_ID + b"\x03\x02\x01\x05\x01x\0" + END)
    list(loader.steps())
    assert loader.is_done and not loader.warnings()


def test_verification_allows_only_for_the_rounding_of_doubles():
    text = b'[0.12345678901234567,9007199254740993,"\\"0.12345678901234566",1.0]'
    matches = Document(text).value_type().matches
    assert matches(Document(text), Document(text.replace(b"567,", b"569,")))
    for change in ((b"34567,", b"4,"), (b"993", b"992"), (b"566", b"567"), (b"1.0", b"1"), (b"]", b",1]")):
        assert not matches(Document(text), Document(text.replace(*change)))


def test_generic_commands(local):
    jobs = []
    split(local, "one huge array").lazy_free = LazyFreeQueue(jobs.append)
    text = local.call("JSON.GET", "k")
    assert local.raw("TYPE", "k") == b"+ReJSON-RL\r\n"
    assert local.call("SCAN", 0, "TYPE", "ReJSON-RL") == [b"0", [b"k"]]
    assert local.raw("SORT", "k").startswith(b"-WRONGTYPE")
    local.call("RPUSH", "list", "k")
    assert local.call("SORT", "list", "BY", "*", "GET", "*", "GET", "*->id") == [None, None]
    for request in ("COPY k copy", "JSON.CLEAR copy $.items", "RENAME k new", "MOVE new 1", "SELECT 1"):
        assert local.call(*request.split()) in (1, OK)
    assert sum(jobs[0]) == 0
    assert local.call("JSON.GET", "new") == text


def test_acl_rules_name_json_only_if_the_user_did(local):
    local.call("ACL", "SETUSER", "ann", "~*", "+@read")
    assert local.call("ACL", "DRYRUN", "ann", "JSON.GET", "k") == OK
    assert b"json" not in local.raw("ACL", "LIST")
    local.call("ACL", "SETUSER", "ann", "-@json")
    assert local.call("ACL", "DRYRUN", "ann", "JSON.GET", "k") != OK


@pytest.mark.parametrize("count", [3, 20_000])
def test_a_custom_command_can_copy_and_change_a_document(count):
    @command("CUSTOM", "key destination:key", group="generic", since="8.0.0", flags="WRITE", keys="RW; OW")
    def custom(ctx, key, destination):
        """Keeps the old document at another key."""
        ctx.db.put(destination, ctx.db.get(key))
        return run(ctx, lambda redis: redis.call("JSON.ARRPOP", key))

    try:
        local = Local()
        local.call("JSON.SET", "k", "$", str([*range(count)]))
        local.call("JSON.GET", "k", "$[0]")
        assert local.call("CUSTOM", "k", "old") == b"%d" % (count - 1)
        assert [local.call("JSON.ARRLEN", key) for key in ("k", "old")] == [count - 1, count]
    finally:
        del COMMANDS[b"custom"]


@pytest.mark.no_shadow("nothing but memory is tested")
@pytest.mark.parametrize("shape", SHAPES)
def test_a_split_document_is_measured_from_samples_and_freed_in_steps(local, shape):
    database, exact, jobs = split(local, shape), Footprint(), []
    exact.add_declared(database.get(b"k"), 0)
    assert 1 < exact.total_bytes / len(local.call("JSON.GET", "k")) < 2
    assert local.call("MEMORY", "USAGE", "k") == pytest.approx(exact.total_bytes, rel=0.1)
    assert database.ledger_bytes() == pytest.approx(exact.large_bytes, abs=exact.total_bytes / 5)
    assert len(allocations(database.get(b"k"), 5)) < 300
    database.lazy_free = LazyFreeQueue(jobs.append)
    local.call("UNLINK", "k")
    assert sum(jobs[0]) >= 2


@compiled_only
def test_defragmentation_moves_all_of_a_document_in_short_steps(local):
    database, relocator = split(local, "nested"), Relocator()
    hits = [relocator.hits for _ in defragment(database, relocator)]
    assert max(map(int.__sub__, hits[1:], hits, strict=False)) < 50
    assert relocator.hits > len(allocations(database.get(b"k"), 0))


@compiled_only
def test_documents_may_change_between_the_steps_of_defragmentation():
    requests, relocator, moved, plain = JsonRequests(1), Relocator(), Local(), Local()
    steps = chain.from_iterable(map(defragment, repeat(moved.server.databases[0]), repeat(relocator)))
    for node in (moved, plain):
        node.call("SET", "{j}text", "text")
    for _ in range(4000):
        for request in (requests.request(), ("JSON.MGET", *KEYS, ".")):
            assert moved.raw(*request) == plain.raw(*request), request
            next(steps)


@compiled_only
def test_a_snapshot_takes_no_reference_to_a_document_in_one_piece(local):
    local.call("JSON.SET", "k", "$", "[1,2]")
    database = local.server.databases[0]
    document = database.get(b"k")
    before = getrefcount(document), getrefcount(document.root)
    [(_, entry)] = database.slots[key_slot(b"k")].read_items()
    after = getrefcount(document), getrefcount(document.root)
    assert (after, entry.value.text()) == (before, b"[1,2]")
