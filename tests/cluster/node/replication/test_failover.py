from __future__ import annotations

from starling.protocol.resp.types import ErrorReply
from starling.tools.sim.nodes.cluster import PORT, SimHost
from tests.cluster.node.replication.pairs import caught_up, keys, pair
from tests.cluster.node.simulated import logged


def state(host: SimHost) -> str:
    return host.node.server.primary_side.failover_state


def test_failover_swaps_roles_without_a_full_sync() -> None:
    cluster, one, two = pair()
    writer = cluster.client(one.host)
    writer.call("SET", "last", "1")
    assert one.call("FAILOVER", "TO", two.host, str(PORT), "TIMEOUT", "9000") == b"OK"
    assert state(one) == "waiting-for-sync"
    assert isinstance(writer.call("SET", "meanwhile", "1"), ErrorReply)
    cluster.until(lambda: one.node.server.replica_side.link_up, 10_000)
    assert state(one) == "no-failover"
    assert two.node.replication.primary is None
    assert two.call("SET", "after", "1") == b"OK"
    cluster.until(lambda: caught_up(one, two), 5000)
    assert keys(one.node) == keys(two.node) == {b"before", b"last", b"after"}
    assert two.node.server.primary_side.full_syncs == 0
    assert logged(two, "Failover request received for replid") == 1


def test_failover_without_a_target_picks_a_replica_that_has_caught_up() -> None:
    cluster, one, two = pair()
    assert one.call("FAILOVER") == b"OK"
    cluster.until(lambda: one.node.server.replica_side.link_up, 10_000)
    assert two.call("SET", "after", "1") == b"OK"


def test_a_lagging_target_aborts_the_failover_unless_it_is_forced() -> None:
    cluster, one, two = pair()
    for args, ends_as_replica in ((("TIMEOUT", "3000"), False), (("FORCE", "TIMEOUT", "3000"), True)):
        two.world.pause()
        one.call("SET", "unseen", "1")
        assert one.call("FAILOVER", "TO", two.host, str(PORT), *args) == b"OK"
        cluster.until(lambda: state(one) != "waiting-for-sync", 10_000)
        assert (one.node.replication.primary is not None) == ends_as_replica
        two.world.resume()
        cluster.until(lambda: state(one) == "no-failover", 20_000)
        cluster.until(lambda: caught_up(one, two), 20_000)
    assert logged(one, "Replica never caught up before timeout") == 1
    assert two.call("SET", "after", "1") == b"OK"


def test_failover_can_be_aborted() -> None:
    _, one, two = pair()
    two.world.pause()
    one.call("SET", "unseen", "1")
    assert one.call("FAILOVER") == b"OK"
    assert one.call("FAILOVER") == ErrorReply(b"ERR FAILOVER already in progress.")
    assert one.call("FAILOVER", "ABORT") == b"OK"
    assert one.call("SET", "after", "1") == b"OK"


def test_psync_failover_needs_a_replica_with_the_same_replid() -> None:
    _, one, two = pair()
    history = one.node.replication.id
    assert one.call("PSYNC", history, "1", "FAILOVER") == ErrorReply(
        b"ERR PSYNC FAILOVER can't be sent to a master."
    )
    assert two.call("PSYNC", "f" * 40, "1", "FAILOVER") == ErrorReply(
        b"ERR PSYNC FAILOVER replid must match my replid."
    )
    assert two.node.replication.primary is not None
