"""A Bloom filter as a key: its copies, memory, events and permissions."""

import re
from pathlib import Path

import pytest

from starling.cluster.store.rewrite import commands_for
from starling.protocol.resp.types import OK
from tests.support.local import Local

pytestmark = pytest.mark.both_builds


@pytest.fixture
def local():
    node = Local()
    node.call("BF.INSERT", "k", "CAPACITY", 10, "EXPANSION", 80_000, "ITEMS", *range(50))
    return node


def test_chunks_make_an_equal_filter(local):
    iterator, chunk = local.call("BF.SCANDUMP", "k", 0)
    while iterator:
        assert local.call("BF.LOADCHUNK", "scanned", iterator, chunk) == OK
        iterator, chunk = local.call("BF.SCANDUMP", "k", iterator)
    for argv in commands_for(b"rewritten", local.server.databases[0].get(b"k"), 10):
        assert len(argv[-1]) <= 128 << 10 and local.call(*argv) == OK
    assert local.call("DUMP", "scanned") == local.call("DUMP", "rewritten") == local.call("DUMP", "k")


def test_a_copy_is_independent(local):
    assert local.call("COPY", "k", "copy") == local.call("BF.ADD", "copy", "new") == 1
    assert local.call("BF.MEXISTS", "k", 7, "new") == [True, False]
    assert local.call("BF.MEXISTS", "copy", 7, "new") == [True, True]


def test_memory_usage_is_close_to_the_size(local):
    (size,) = local.call("BF.INFO", "k", "SIZE")
    assert 1 << 20 < size < local.call("MEMORY", "USAGE", "k") < size + 500


def test_a_filter_grows_while_a_failed_save_refers_to_it(local):
    local.call("BF.RESERVE", "small", "1e-9", 1)
    bloom = local.server.databases[0].get(b"small")
    fields = [*bloom.value_type().save(bloom)]
    assert local.call("BF.MADD", "small", "a", "b") == [True, True] and fields


def test_only_changes_are_reported(local):
    local.events.clear()
    written = len(local.written)
    local.call("BF.MADD", "k", 1, 2)
    local.call("BF.MADD", "k", 1, "a", "b")
    assert local.events == [(b"k", b"bf.add", 2)] and len(local.written) == written + 1


def test_scripts_get_integers(local):
    assert local.call("EVAL", "return redis.call('bf.madd', 'k', 1, 'a')[2] == 1", 0) == 1


def test_the_category_has_all_commands(local):
    names = [each for each in local.call("COMMAND", "LIST", "FILTERBY", "MODULE", "bf") if each[:3] == b"bf."]
    assert len(names) == 11 and sorted(local.call("ACL", "CAT", "bloom")) == sorted(names)


@pytest.mark.parametrize("page", ["bloom.md", "sketches.md", "time-series.md"])
def test_the_examples_of_the_guide(page):
    local, text = Local(), (Path(__file__).parents[4] / "docs" / page).read_text()
    examples = re.findall(r"^> (.*)\n((?:[^>`].*\n)+)", text, re.M)
    assert examples
    for request, shown in examples:
        reply = local.raw(*request.split()).decode().replace("$-1", "(nil)")
        assert [line.lstrip(":+") for line in reply.split() if line[0] not in "*$"] == shown.split()


def test_the_category_grants_the_commands(local):
    local.call("ACL", "SETUSER", "ann", "on", "nopass", "~*", "+@bloom", "-@write")
    local.call("AUTH", "ann", "any")
    assert local.call("BF.EXISTS", "k", 1) is True
    assert local.call("BF.ADD", "k", "a").startswith(b"NOPERM")
