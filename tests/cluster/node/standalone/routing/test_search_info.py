"""FT.INFO describes the whole sharded cluster, on any node."""

import pytest

from tests.support.search_shards import TAGGED_SLOT, Shards

pytestmark = pytest.mark.slow


def info(host):
    reply = host.call("FT.INFO", "idx")
    return dict(zip(reply[::2], reply[1::2], strict=True))


def test_every_node_reports_the_documents_and_errors_of_all_shards():
    shards = Shards(4)
    for key in ("doc:{a}", "doc:{b}"):
        shards.ask("HSET", key, "n", "text")
    shards.check()
    found = info(shards.hosts[0])
    assert (found[b"num_docs"], found[b"hash_indexing_failures"]) == (25, 2)
    assert (found[b"indexing"], found[b"percent_indexed"]) == (0, b"1")
    assert found[b"Index Errors"][-1] in (b"doc:{a}", b"doc:{b}")
    assert [field[-1][1] for field in found[b"field statistics"]] == [0, 2]
    for host in shards.hosts:
        assert info(host) == found
        assert host.call("FT.INFO", "other") == b"Unknown index name"


def test_each_document_and_node_counts_once_while_a_slot_moves():
    shards = Shards()
    shards.check()
    for _ in shards.move_by_key(TAGGED_SLOT, *shards.hosts[:2]):
        found = info(shards.hosts[2])
        ids = sum(len(host.node.server.search.find(b"idx").contents.keys) for host in shards.hosts)
        assert (found[b"num_docs"], found[b"max_doc_id"]) == (25, ids)


def test_it_reports_the_share_of_all_documents_while_one_shard_builds():
    shards = Shards()
    for number in range(400):
        shards.hosts[0].call("HSET", f"doc:{{b}}:{number}", "n", "1")
    search = shards.hosts[0].node.server.search
    search._is_working = True  # Keeps the background job from starting.
    search.report_all()
    for _ in range(3):
        found = info(shards.hosts[1])
        assert found[b"indexing"] == 1
        assert float(found[b"percent_indexed"]) == found[b"num_docs"] / 425
