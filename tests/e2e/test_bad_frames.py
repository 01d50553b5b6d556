"""Sends corrupted and replayed cluster bus packets to real nodes, whose view of the cluster must not
change.
"""

from __future__ import annotations

import os
import random
import socket
from contextlib import suppress
from pathlib import Path

import pytest

from starling.testing import Cluster, Options
from starling.tools.lib.local.cluster import HOST
from starling.tools.lib.nodes.topology import cluster_info, view
from starling.tools.testing.network import Network
from tests.support.connecting import USES_TLS
from tests.support.platforms import needs_network_faults
from tests.support.recorder import Recording, saved
from tests.support.waiting import until

pytestmark = [pytest.mark.e2e, needs_network_faults]

FRAMES = int(os.environ.get("STARLING_BUS_FRAMES", "600"))
AT_A_TIME = 50
"""The number of UDP packets sent per batch, which fits in a socket buffer. After each batch, the test pings
every node.
"""
READ_TOGETHER = 2000
"""After sending this many packets, the test waits until the nodes have read them. In a longer burst, the
nodes would drop some packets.
"""


def corrupted(frame: bytes, choice: random.Random) -> bytes:
    """Returns the frame truncated, with a changed byte or version, replaced by random bytes, or unchanged."""
    index = choice.randrange(len(frame))
    match choice.randrange(5):
        case 0:
            return frame[:index]
        case 1:
            return frame[:index] + choice.randbytes(1) + frame[index + 1 :]
        case 2:
            return frame[:2] + bytes([(frame[2] + 1) % 256]) + frame[3:]
        case 3:
            return choice.randbytes(len(frame))
        case _:
            return frame


def seen(cluster: Cluster) -> list[object]:
    """Returns each node's view of the members, with their primaries, epochs and slots."""
    return [
        sorted((each.id, each.primary_id, each.epoch, sorted(each.slots)) for each in view(client))
        for client in (node.admin for node in cluster.nodes)
    ]


def refused(cluster: Cluster) -> int:
    return sum(
        int(cluster_info(node.admin)["cluster_stats_frames_unauthenticated"]) for node in cluster.nodes
    )


def recorded(cluster: Cluster, folder: Path) -> tuple[Recording, Recording]:
    """Returns the cluster bus traffic that has been recorded between the nodes so far, as (UDP datagrams,
    data of the TCP connections).
    """
    assert cluster.network is not None
    cluster.network.call("save", str(folder / "recording"))
    return saved(folder / "recording")


@pytest.mark.parametrize("options", [{}, {"cluster-secret": "0123456789abcdef"}], ids=["keys", "secret"])
@pytest.mark.timeout(300 + FRAMES // 100)
def test_bad_frames_change_no_view_and_stop_no_node(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, options: dict[str, str]
) -> None:
    monkeypatch.setattr(Network, "program", "tests.support.recorder")
    # A long node timeout, because a failover on a busy machine would also change the views.
    cluster_options = Options(replicas=1, node_timeout_ms=15_000, tls=USES_TLS, directives=options)
    with Cluster(tmp_path, cluster_options) as cluster:
        replica = cluster.nodes[-1].admin
        replica.call("CLUSTER", "FAILOVER")
        until("the replica to take over", lambda: replica.call("ROLE")[0] == b"master")
        replica.call("PUBLISH", "news", "hello")
        until("enough to send once more", lambda: len(recorded(cluster, tmp_path)[0]) > 100)
        cluster.wait_ok()
        before = seen(cluster)
        choice = random.Random(1)
        datagrams, links = recorded(cluster, tmp_path)
        assert len(links) > 4

        def wait_until_read(count: int) -> None:
            until("the frames to be refused", lambda: refused(cluster) >= count)

        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sender:
            for count in range(FRAMES):
                target, frame = choice.choice(datagrams)
                sender.sendto(corrupted(bytes(frame), choice), (HOST, target))
                if count % AT_A_TIME == 0:
                    _connect(*choice.choice(links), choice)
                    assert {node.admin.call("PING") for node in cluster.nodes} == {b"PONG"}
                if count % READ_TOGETHER == 0:
                    wait_until_read(count)
        wait_until_read(FRAMES)
        cluster.wait_ok()
        assert seen(cluster) == before
        assert all(node.is_running for node in cluster.nodes)


def _connect(target: int, data: bytes | bytearray, choice: random.Random) -> None:
    """Connects to the cluster bus port `target`, and sends a possibly corrupted copy of `data`, which was
    recorded on a real connection between nodes.
    """
    with suppress(ConnectionError), socket.create_connection((HOST, target)) as link:
        link.sendall(bytes(data[:10]) + corrupted(bytes(data[10:]) or b"x", choice))
