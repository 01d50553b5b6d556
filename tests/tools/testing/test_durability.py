"""The test kit does not inherit the node's durable defaults, which would make tests slower."""

import pytest

from starling.testing import Cluster, Options, Server

pytestmark = pytest.mark.e2e


@pytest.mark.parametrize(("replicas", "acks"), [(0, b"0"), (1, b"1")])
def test_a_cluster_has_no_aof(replicas, acks):
    with Cluster(primaries=1, replicas=replicas) as cluster:
        names = ("appendonly", "appendfsync", "cluster-write-acks")
        values = [cluster.nodes[0].admin.call("CONFIG", "GET", name)[1] for name in names]
    assert values == [b"no", b"everysec", acks]


@pytest.mark.parametrize("directives", [{}, {"save": "60 1"}, {"appendonly": "yes"}])
def test_a_server_has_an_aof_only_on_request(directives):
    with Server(directives=directives) as server:
        found = server.client().config_get("appendonly", "appendfsync")
    assert found == {"appendonly": directives.get("appendonly", "no"), "appendfsync": "everysec"}


def test_a_server_loads_the_aof_in_its_folder(tmp_path):
    with Server(tmp_path, appendonly=True) as server:
        server.client().set("k", 1)
    with Server(tmp_path) as server:
        assert server.client().get("k") == b"1"


def test_write_acks_is_a_number_or_auto():
    assert Options(replicas=1, write_acks="auto").required_replicas == 0
    with pytest.raises(ValueError, match="write_acks must be auto or an integer of at least 0, not 'all'"):
        Options(write_acks="all")
