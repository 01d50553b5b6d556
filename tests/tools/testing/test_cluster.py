from __future__ import annotations

import copy
import math
import shutil
from collections.abc import Callable
from pathlib import Path

import pytest

from starling.testing import Cluster, Node, Options
from starling.tools.lib.client.waiting import wait_until
from starling.tools.lib.errors import AdminError
from starling.tools.testing.health import fetch_view
from tests.support.platforms import needs_other_loopbacks
from tests.support.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("testing")]


def slots(*nodes: Node) -> list[int]:
    return [len(fetch_view(node.admin).me.slots) for node in nodes]


def test_move_slots_moves_keys_and_reset_rebalances(starling_cluster: Cluster) -> None:
    source, target = (starling_cluster.primary_of(key) for key in ("a", "b"))
    before = slots(source, target)
    with starling_cluster.client() as client:
        for number in range(300):
            client.set(str(number), number)
        keys = [node.admin.call("DBSIZE") for node in (source, target)]
        starling_cluster.move_slots(300, source, target)
        assert [node.admin.call("DBSIZE") for node in (source, target)] == [0, sum(keys)]
        assert slots(source, target) == [before[0] - 300, before[1] + 300]
        assert [client.get(str(number)) for number in range(300)] == [b"%d" % n for n in range(300)]
    starling_cluster.reset()
    assert sorted(slots(*starling_cluster.nodes))[-3:] == [5461, 5461, 5462]
    assert not any(node.admin.call("DBSIZE") for node in starling_cluster.nodes)


def test_reset_recreates_a_cluster_that_cannot_be_healed(
    starling_cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    ids = {fetch_view(node.admin).me.id for node in starling_cluster.nodes}
    for node in starling_cluster.nodes:
        node.kill()
    with pytest.raises(AdminError, match="no node of this cluster is running"):
        starling_cluster.wait_ok()
    monkeypatch.setattr(starling_cluster, "heal", starling_cluster.wait_ok)
    starling_cluster.reset()
    assert ids.isdisjoint(fetch_view(node.admin).me.id for node in starling_cluster.nodes)


@needs_other_loopbacks
def test_wait_failover_raises_when_no_primary_is_lost(starling_cluster: Cluster) -> None:
    starling_cluster.partition([starling_cluster.primary_of("a")])
    starling_cluster.heal()
    with pytest.raises(AdminError, match="no primary was killed, paused or cut off"):
        starling_cluster.wait_failover()


@pytest.mark.parametrize("server", ["", "redis-server"])
def test_failover_time_does_not_depend_on_when_it_is_awaited(tmp_path: Path, server: str) -> None:
    if server and shutil.which(server) is None:
        pytest.skip("no redis-server is installed here")
    with Cluster(tmp_path, Options(server=server, replicas=1, write_acks=0)) as cluster:
        dead = cluster.primary_of("a")
        dead.kill()
        took_s = until("the failover to be timed in the background", lambda: dead.loss.took_s)
        assert cluster.replaced() == [dead]
        assert cluster.wait_failover() == took_s


def test_wait_failover_raises_when_the_primary_had_no_replica(tmp_path: Path) -> None:
    with Cluster(tmp_path, Options(replicas=0, write_acks=0)) as cluster:
        dead = cluster.primary_of("a")
        dead.kill()
        with pytest.raises(ValueError, match=f"cannot fail over {dead.port}: it had no replica"):
            cluster.wait_failover()


def test_wait_failover_reports_a_new_primary_without_replicas(starling_cluster: Cluster) -> None:
    primary = starling_cluster.primary_of("a")
    views = [(fetch_view(node.admin).me, node) for node in starling_cluster.nodes]
    primary_id = next(me.id for me, node in views if node is primary)
    next(node for me, node in views if me.primary_id == primary_id).kill()
    primary.kill()

    def other_reason() -> str:
        with pytest.raises(AdminError) as raised:
            starling_cluster.wait_failover(0)
        return "" if "NOREPLICAS" in str(raised.value) else str(raised.value)

    wait_until("the new primary to report NOREPLICAS", other_reason, 30)


def test_events_name_a_dead_node_by_its_port(starling_cluster: Cluster) -> None:
    dead = starling_cluster.primary_of("a")
    id_ = fetch_view(dead.admin).me.id
    dead.kill()
    starling_cluster.wait_failover()
    events = starling_cluster.events()
    assert id_[:8] not in events
    assert f"{dead.port} is FAIL" in events


def test_replaced_lists_failed_over_primaries_until_heal(starling_cluster: Cluster) -> None:
    assert starling_cluster.replaced() == []
    dead = starling_cluster.primary_of("a")
    dead.kill()
    starling_cluster.wait_failover()
    assert starling_cluster.replaced() == [dead]
    with pytest.raises(AdminError, match="since the last one"):
        starling_cluster.wait_failover()
    starling_cluster.heal()
    assert starling_cluster.replaced() == []


def test_wait_ok_error_names_the_health_problems(starling_cluster: Cluster) -> None:
    primary, other = (starling_cluster.primary_of(key) for key in ("a", "b"))
    for replica in starling_cluster.replicas_of("a"):
        replica.kill()
    dead = [node.port for node in starling_cluster.nodes if not node.is_running]
    reason = "(NOREPLICAS): cluster-write-acks is 1, and in sync with it: no replica"

    def error_without(text: str) -> str:
        try:
            starling_cluster.wait_ok(0)
        except AdminError as error:
            return "" if text in str(error) else str(error)
        return "the cluster is still healthy"

    refused = f"{primary.port} rejects writes {reason}; dead: {dead[0]}, {dead[1]}"
    wait_until("the refused writes", lambda: error_without(refused), 30)
    other.pause()
    primary.kill()
    wait_until("the uncovered slots", lambda: error_without("slots are not served: ["), 30)
    assert not error_without(f"; paused: {other.port}")


def test_invalid_arguments_raise_value_error_and_change_nothing(starling_cluster: Cluster) -> None:
    cluster = starling_cluster
    source, target = (cluster.primary_of(key) for key in ("a", "b"))
    replica = cluster.replicas_of("a")[0]
    outsider = copy.copy(replica)
    before = cluster.event_log.text()
    refused: list[tuple[str, Callable[[], object]]] = [
        ("0.05 drops 5%", lambda: cluster.drop(5)),
        ("invalid delay -1 ms", lambda: cluster.delay(-1)),
        ("invalid delay nan ms", lambda: cluster.delay(math.nan)),
        ("each side of a partition is a list", lambda: cluster.partition()),
        ("each side of a partition is a list", lambda: cluster.partition([source], [])),
        ("each side of a partition is a list", lambda: cluster.partition(source)),  # type: ignore[arg-type]
        ("is listed twice", lambda: cluster.partition([source], [target, source])),
        ("all nodes are on the same side", lambda: cluster.partition(cluster.nodes)),
        ("is not a node of this cluster", lambda: cluster.partition([outsider])),
        ("is not a node of this cluster", lambda: cluster.move_slots(1, source, outsider)),
        ("is not a node of this cluster", lambda: cluster.add_node(outsider)),
        ("is not a node of this cluster", lambda: cluster.remove_node(outsider)),
        ("is not a node of this cluster", lambda: cluster.wait_replicas(1, outsider)),
        (f"cannot move 9999 slots: {source.port} has ", lambda: cluster.move_slots(9999, source, target)),
        ("cannot move -1 slots: ", lambda: cluster.move_slots(-1, source, target)),
        ("to itself", lambda: cluster.move_slots(1, source, source)),
        ("is a replica", lambda: cluster.move_slots(1, source, replica)),
        (f"^{replica.port} is a replica", lambda: cluster.add_node(replica)),
    ]
    for text, call in refused:
        with pytest.raises(ValueError, match=text):
            call()
    assert cluster.event_log.text() == before
    replica.kill()
    for action in (replica.pause, replica.resume, lambda: cluster.remove_node(replica)):
        with pytest.raises(ValueError, match=r"is dead: call restart|is not running"):
            action()


def test_reset_clears_client_pause_and_scripts(starling_cluster: Cluster) -> None:
    admin = starling_cluster.primary_of("a").admin
    node_id, digest = admin.call("CLUSTER", "MYID"), admin.call("SCRIPT", "LOAD", "return 1")
    admin.call("CLIENT", "PAUSE", 600_000, "WRITE")
    starling_cluster.reset()
    assert admin.call("SCRIPT", "EXISTS", digest) == [0]
    assert admin.call("CLUSTER", "MYID") == node_id, "reset() must not recreate the cluster"
