"""FT.HYBRID gives the same replies on three shards as on one node."""

import pytest

from tests.support.hybrid_requests import HybridRequests, create
from tests.support.search_shards import TAGGED_SLOT, Both

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(("protocol", "count"), [("2", 60), ("3", 3)])
def test_random_requests(protocol, count):
    both, draws = Both(protocol), HybridRequests(count)
    both.compare(*draws.request())
    both.compare(*create())
    for argv in draws.documents(count):
        both.write(*argv)
    for _ in range(150):
        both.compare(*draws.request())
    assert {host.node.server.queries.memory.size_bytes for host in both.shards.hosts} == {0}


def test_each_document_counts_once_while_its_slot_moves():
    both, draws = Both("2"), HybridRequests(0)
    both.compare(*create())
    for number, (name, key, *values) in enumerate(draws.documents(20)):
        both.write(name, key + "{b}" * (number % 2), *values)
    for _ in both.shards.move_by_key(TAGGED_SLOT, *both.shards.hosts[:2]):
        both.compare(*draws.request())
