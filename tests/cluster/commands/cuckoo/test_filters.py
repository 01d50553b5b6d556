"""A cuckoo filter keeps every item that it has accepted."""

from random import Random

import pytest

from starling.cluster.session.session import Kind
from starling.cluster.store.cuckoo.value_type import HEADER, Header
from starling.cluster.store.rewrite import commands_for
from starling.protocol.resp.types import OK, ErrorReply

pytestmark = pytest.mark.both_builds


def layers(local):
    return local.call("CF.INFO", "k")[5]


@pytest.mark.parametrize(("bucket_size", "expansion"), [(1, 0), (3, 0), (2, 1), (1, 2), (3, 4)])
def test_no_item_is_lost_by_failed_insertions_deletions_or_compactions(local, bucket_size, expansion):
    random, held = Random(expansion), []
    local.call("CF.RESERVE", "k", 32, "BUCKETSIZE", bucket_size, "EXPANSION", expansion, "MAXITERATIONS", 7)
    for _ in range(4):
        items = [random.randrange(300) for _ in range(150)]
        replies = local.call("CF.INSERT", "k", "ITEMS", *items)
        held += [item for item, reply in zip(items, replies, strict=True) if reply == 1]
        random.shuffle(held)
        while len(held) > 20:
            assert local.call("CF.DEL", "k", held.pop()) is True
        local.call("CF.COMPACT", "k")
        assert all(local.call("CF.COUNT", "k", item) >= held.count(item) for item in held)
    assert all(local.call("CF.DEL", "k", item) for item in held) and layers(local) == 1


@pytest.mark.slow
@pytest.mark.no_shadow("the filter is large")
def test_chunks_make_an_equal_filter_of_layers_that_exceed_a_chunk(local):
    local.call("CF.RESERVE", "k", 3 << 21, "BUCKETSIZE", 3, "EXPANSION", 4)
    local.call("CF.INSERT", "k", "ITEMS", *["same"] * 7, *range(500))
    sizes, (iterator, chunk) = [], local.call("CF.SCANDUMP", "k", 0)
    while iterator:
        assert local.call("CF.LOADCHUNK", "scanned", iterator, chunk) == OK
        sizes.append(len(chunk) >> 20)
        iterator, chunk = local.call("CF.SCANDUMP", "k", iterator)
    assert sizes == [0, 6, 16, 8]
    value = local.server.databases[0].get(b"k")
    for argv in commands_for(b"rewritten", value, 10):
        assert len(argv[-1]) <= 128 << 10 and local.call(*argv) == OK
    for key in (b"scanned", b"rewritten"):
        assert local.server.databases[0].get(key).root.layers == value.root.layers
        assert local.call("CF.INFO", key) == local.call("CF.INFO", "k")


@pytest.mark.parametrize(("iterator", "chunk"), [(6, "ab"), (10, "a"), (2, "ab"), ((1 << 63) - 1, "a")])
def test_a_chunk_must_lie_within_one_layer(local, iterator, chunk):
    local.call("CF.LOADCHUNK", "k", 1, HEADER.pack(1, 2, 0, 2, 2, 20, 1))
    assert local.call("CF.LOADCHUNK", "k", iterator, chunk) == b"Couldn't load chunk!"


@pytest.mark.parametrize(
    "change",
    [
        {"buckets": 0}, {"buckets": 3}, {"buckets": 1 << 63}, {"layers": 0}, {"layers": 1 << 40},
        {"layers": 60}, {"bucket_size": 0}, {"bucket_size": 256}, {"iterations": 0}, {"expansion": 3},
        {"expansion": 0}, {"items": 1 << 63},
    ],
    ids=str,
)  # fmt: skip
def test_invalid_headers_are_refused(local, change):
    header = Header(1, 2, 0, 2, 2, 20, 2)._replace(**change)
    assert isinstance(local.call("CF.LOADCHUNK", "k", 1, HEADER.pack(*header)), ErrorReply)


def test_a_refused_expansion_is_reported_and_ends_the_request_for_the_replicas_too(local):
    local.call("CF.RESERVE", "k", 65536, "BUCKETSIZE", 1, "EXPANSION", 32768)
    assert local.call("CF.INSERT", "k", "NOCREATE", "ITEMS", *"aaab") == [1, 1, -1, -1]
    assert local.written[-1] == b"CF.INSERT k NOCREATE ITEMS a a".split()
    assert b"proto-max-bulk-len" in local.call("CF.ADD", "k", "a")
    assert b"proto-max-bulk-len" in local.call("CF.INSERT", "k", "ITEMS", "a", "b")
    assert local.call("CF.COUNT", "k", "a") == 2 and len(local.written) == 2


@pytest.mark.slow
def test_one_request_adds_a_bounded_number_of_layers(local):
    local.call("CF.RESERVE", "k", 2, "BUCKETSIZE", 1, "MAXITERATIONS", 1)
    assert local.call("CF.INSERT", "k", "ITEMS", *"a" * 5000) == [1] * 1024 + [-1] * 3976
    assert local.call("CF.ADD", "k", "b") == b"Maximum expansions reached"


@pytest.mark.no_shadow("a primary's stream is not propagated again")
def test_what_a_primary_has_executed_does_not_fail(local):
    local.session.kind = Kind.PRIMARY
    local.call("CF.RESERVE", "k", 2, "BUCKETSIZE", 1)
    assert all(local.call("CF.ADD", "k", "a") is True for _ in range(40)) and layers(local) == 40


def test_only_changes_are_propagated(local):
    for line in ("ADD k a", "ADDNX k a", "INSERTNX k ITEMS a", "DEL k b", "COMPACT k"):
        local.call(*f"CF.{line}".split())
    assert [argv[0] for argv in local.written] == [b"CF.ADD", b"CF.COMPACT"]
