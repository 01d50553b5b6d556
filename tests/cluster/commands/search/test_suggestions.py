"""Tests of suggestion dictionaries. tests/parity/test_suggestions.py compares them with RediSearch's."""

from random import Random

import pytest

from starling import IS_COMPILED
from starling.cluster.store.defrag import defragment
from starling.cluster.store.lazy_free import LazyFreeQueue
from starling.cluster.store.relocator import Relocator
from starling.cluster.store.rewrite import commands_for
from starling.cluster.store.suggestions import completion, dictionary
from starling.cluster.store.suggestions.dictionary import Dictionary
from starling.protocol.rdb.errors import CorruptPayload
from starling.protocol.resp.types import OK
from starling.protocol.value_types import DECLARED

TYPE = DECLARED[Dictionary]
MODULE_PAYLOAD = (
    b"\x07\x81\xb6\xb8\x9e\xb7*^\xd0\x01\x02\x02\x05\x06Hello\x00\x04\x00\x00\x00\x00\x00\x00\x00@\x05\x03pp\x00"
    b"\x05\x05help\x00\x04\x00\x00\x00\xa0\x99\x99\xf1?\x05\x01\x00\x00\x0c\x00m\x92B\xb07\xcf\xe1\xc1"
)
"""RediSearch's DUMP of Hello, with the score 2 and the payload pp, and help, with 1.1."""


def fill(local, count):
    for number in range(count):
        local.call("FT.SUGADD", "k", f"word {number:04}", 1)


def test_the_payload_is_that_of_the_module(local):
    assert local.call("RESTORE", "k", 0, MODULE_PAYLOAD) == OK
    assert local.call("FT.SUGGET", "k", "HE", "WITHPAYLOADS") == [b"Hello", b"pp", b"help", None]
    assert local.call("DUMP", "k")[:-10] == MODULE_PAYLOAD[:-10]


def test_resp3_has_doubles_and_nulls(local):
    local.call("FT.SUGADD", "k", "hello", 3)
    local.call("HELLO", 3)
    reply = local.raw("FT.SUGGET", "k", "he", "WITHSCORES", "WITHPAYLOADS")
    assert reply == b"*3\r\n$5\r\nhello\r\n,1.5\r\n_\r\n"
    assert local.raw("FT.SUGGET", "none", "he") == b"_\r\n"


@pytest.mark.parametrize("seed", range(3))
def test_max_returns_the_start_of_the_whole_result(local, monkeypatch, seed):
    monkeypatch.setattr(dictionary, "PAGE_ENTRIES", 8)
    random = Random(seed)

    def word(length_max):
        return "".join(random.choices("abA", k=random.randint(0, length_max)))

    for _ in range(100):
        for _ in range(3):
            local.call("FT.SUGADD", "k", word(5), random.choice((1, 1, -1, 7, 1e12)), "INCR")
        local.call("FT.SUGDEL", "k", word(5))
        request = "FT.SUGGET", "k", word(3), "WITHSCORES", *["FUZZY"] * random.randint(0, 1)
        whole = local.call(*request, "MAX", 1000)
        assert whole[1::2] == sorted(whole[1::2], reverse=True)
        assert local.call(*request) == whole[:10]


@pytest.mark.parametrize("request_", ["w", "x FUZZY"])
def test_equal_scores_come_in_order_from_one_page(local, monkeypatch, request_):
    monkeypatch.setattr(dictionary, "PAGE_ENTRIES", 32)
    fill(local, 1000)
    divisions = []
    monkeypatch.setattr(completion, "truediv", lambda a, b: divisions.append(a) or a / b)
    assert local.call("FT.SUGGET", "k", *request_.split(), "MAX", 2) == [b"word 0000", b"word 0001"]
    assert len(divisions) < 100


@pytest.mark.parametrize("text", ["😀 smile".encode(), b"\xff\xfeab", b"\xed\xa0\x80ab", b"\x7f\x7fab"])
def test_any_bytes_are_kept(local, text):
    local.call("FT.SUGADD", "k", text, 1)
    assert local.call("RESTORE", "copy", 0, local.call("DUMP", "k")) == OK
    assert local.call("FT.SUGGET", "copy", text[:-1]) == [text]
    assert local.call("FT.SUGGET", "copy", b"x" + text, "FUZZY") == [text]


@pytest.mark.parametrize("args", ["k a -inf INCR PAYLOAD p", "new a x", "new a 1 PAYLOAD", "new a 1 MORE"])
def test_a_refused_write_changes_nothing(local, args):
    local.call("FT.SUGADD", "k", "a", "inf")
    before = local.call("DUMP", "k"), len(local.written)
    assert local.raw("FT.SUGADD", *args.split()).startswith(b"-")
    assert (local.call("DUMP", "k"), len(local.written)) == before and local.call("DBSIZE") == 1


@pytest.mark.parametrize(
    "fields", [[], [b"1"], [1, b"a\0"], [0, b"a\0", 1, b"\0"], [1, 1, 1, b"\0"], [1, b"a\0", b"1", b"\0"]]
)
def test_invalid_module_data_is_refused(fields):
    with pytest.raises(CorruptPayload):
        TYPE.load(1, fields)


def test_loading_skips_what_no_command_can_store():
    nan = 0x7FF8 << 48
    loaded = TYPE.load(1, [9, b"a\0", nan, b"", b"a\0b\0", 1, b"x\0", b"", 1, b"", b"b" * 256, 1, b""])
    assert list(TYPE.save(loaded)) == [1, b"a\0", 0.0, b"\0"]


def test_a_large_dictionary_is_rewritten_string_by_string(local):
    for score in "inf", "-inf", 0.1, 1e-45, 2:
        local.call("FT.SUGADD", "k", f"É{score}", score, "PAYLOAD", b"x" * 250_000)
    local.call("FT.SUGADD", "k", "É2", -2, "INCR")
    local.call("FT.SUGADD", "k", "plain", 1)
    for argv in commands_for(b"copy", local.server.databases[0].get(b"k"), 10):
        assert argv[0] == b"FT.SUGADD" and local.call(*argv) > 0
    assert local.call("DUMP", "copy") == local.call("DUMP", "k")


def test_the_commands_follow_key_patterns_and_the_search_category(local):
    local.call("ACL", "SETUSER", "ann", "~own", "%R~read", "+@search")
    assert local.call("ACL", "DRYRUN", "ann", "FT.SUGADD", "own", "a", 1) == OK
    assert local.call("ACL", "DRYRUN", "ann", "FT.SUGGET", "read", "a") == OK
    for request in "FT.SUGADD read a 1", "FT.SUGDEL read a", "FT.SUGGET other a", "FT.SUGLEN other":
        assert b"no permissions to access" in local.raw("ACL", "DRYRUN", "ann", *request.split())
    assert local.call("ACL", "CAT").count(b"search") == 1
    assert (
        local.raw("MODULE", "LIST").count(b"search")
        == local.raw("INFO", "modules").count(b"name=search")
        == 1
    )


@pytest.mark.both_builds
def test_it_is_copied_measured_defragmented_and_freed_in_steps(local):
    database, jobs, relocator = local.server.databases[0], [], Relocator()
    fill(local, 2000)
    small = local.call("MEMORY", "USAGE", "k")
    assert 100_000 < small < 160_000
    local.call("COPY", "k", "copy")
    local.call("FT.SUGADD", "k", "word 0777", 2, "PAYLOAD", b"x" * 10**6)
    for samples in 0, 5:
        assert 0.95e6 < local.call("MEMORY", "USAGE", "k", "SAMPLES", samples) - small < 1.1e6
    assert local.call("FT.SUGGET", "copy", "w", "MAX", 1) == [b"word 0000"]
    local.call("DEL", "copy")  # Entries that both keys share would stay in place.
    if IS_COMPILED:
        before = local.call("DUMP", "k")
        assert sum(defragment(database, relocator)) > 4 and relocator.hits > 2000
        assert local.call("DUMP", "k") == before
    database.lazy_free = LazyFreeQueue(jobs.append)
    local.call("DEL", "k")
    assert sum(jobs[0]) >= 4
