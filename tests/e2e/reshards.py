"""Reshards key by key while keys expire and clients write, optionally killing the resharding tool, the source
node or the target node midway.

The tests run short versions, and `tests.e2e.marathon` runs long ones.
"""

from __future__ import annotations

import random
import subprocess
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from starling.tools.lib.nodes.topology import Member, own_view
from tests.e2e.cluster import RunningCluster
from tests.e2e.load import Load, LoadStats
from tests.support.process import output_of
from tests.support.waiting import until

TOOLS = ("starling", "redis-cli")
VICTIMS = ("tool", "source", "target")
EXPIRY_MS = (1000, 15_000)
OPTIONS = {"appendonly": "yes", "auto-aof-rewrite-min-size": "4mb", "enable-debug-command": "yes"}
"""The nodes' directives. The AOF lets killed nodes recover their data.

DEBUG is enabled for `redis-cli --cluster fix`. An interrupted MIGRATE can leave a key on two nodes, and
redis-cli gives up unless it can compare the copies with DEBUG. The same happens with redis-server.
"""
_PIPELINE = 1000
_TOOL_TIMEOUT_S = 600.0


class Data:
    """Writes numbered test keys to the cluster and can verify them later. Every third key has a short TTL."""

    def __init__(self, cluster: RunningCluster, count: int, seed: int = 0) -> None:
        self._cluster = cluster
        self._count = count
        self._random = random.Random(seed)
        self._write(range(count))

    def expire_again(self) -> None:
        """Rewrites every third key with a new random TTL."""
        self._write(range(0, self._count, 3))

    def _write(self, numbers: Sequence[int]) -> None:
        client = self._cluster.redis()
        for first in range(0, len(numbers), _PIPELINE):
            pipeline = client.pipeline()  # type: ignore[no-untyped-call]
            for number in numbers[first : first + _PIPELINE]:
                expiry_ms = None if number % 3 else self._random.randint(*EXPIRY_MS)
                pipeline.set(f"key:{number}", f"value:{number}", px=expiry_ms)
            pipeline.execute()
        client.close()

    def missing(self) -> list[int]:
        """Returns the numbers of the keys that are missing or changed. A key with a TTL may be missing."""
        client, found = self._cluster.redis(), []
        for first in range(0, self._count, _PIPELINE):
            numbers = range(first, min(first + _PIPELINE, self._count))
            pipeline = client.pipeline()  # type: ignore[no-untyped-call]
            for number in numbers:
                pipeline.get(f"key:{number}")
            for number, value in zip(numbers, pipeline.execute(), strict=True):
                if value != b"value:%d" % number and (number % 3 or value is not None):
                    found.append(number)
        client.close()
        return found


def strays(cluster: RunningCluster) -> int:
    """Counts the keys that are stored on a node that does not own their slot."""
    found = 0
    for member in cluster.primaries():
        client = cluster.client(member.address[1])
        others = [slot for slot in range(16384) if slot not in member.slots]
        found += sum(client.call_all([("CLUSTER", "COUNTKEYSINSLOT", slot) for slot in others]))
    return found


@dataclass
class Outcome:
    """The result of one reshard. `stopped_at` is the number of slots that had moved when the test killed the
    resharding tool or a node.
    """

    stopped_at: int = 0
    stats: LoadStats = field(default_factory=LoadStats)
    lost: dict[str, float] = field(default_factory=dict)
    missing: list[int] = field(default_factory=list)
    strays: int = 0

    @property
    def kept_all(self) -> bool:
        return not (self.lost or self.missing or self.strays)


def _reshard_command(
    tool: str, cluster: RunningCluster, source: Member, target: Member, slots: int
) -> list[str]:
    if tool == "starling":
        args = ["--from", source.id, "--to", target.id, "--slots", str(slots), "--method=keys", "--yes"]
        return [*cluster.command_of(tool, "reshard"), cluster.address, *args]
    args = ["--cluster-from", source.id, "--cluster-to", target.id, "--cluster-slots", str(slots)]
    return [*cluster.command_of(tool), "--cluster", "reshard", cluster.address, *args, "--cluster-yes"]


def fix(tool: str, cluster: RunningCluster) -> None:
    """Repairs an interrupted reshard with `starling fix` or `redis-cli --cluster fix`, depending on
    `tool`.
    """
    if tool == "starling":
        cluster.starling("fix", cluster.address, timeout_s=_TOOL_TIMEOUT_S)
    else:
        cluster.redis_cli("--cluster", "fix", cluster.address, timeout_s=_TOOL_TIMEOUT_S)


def reshard(cluster: RunningCluster, data: Data, tool: str, slots: int) -> Outcome:
    """Runs an uninterrupted reshard under load, and returns any lost or misplaced keys. The slots move from
    the primary that owns the most slots to the one that owns the fewest.
    """
    source, target = _source_and_target(cluster)
    data.expire_again()
    with Load(cluster.redis) as load:
        load.wait_for_writes(100)
        output_of(*_reshard_command(tool, cluster, source, target, slots), timeout_s=_TOOL_TIMEOUT_S)
        load.wait_for_writes(100)
    return _outcome(cluster, data, load, slots)


def interrupt(
    cluster: RunningCluster, data: Data, tool: str, victim: str, slots: int, choice: random.Random
) -> Outcome:
    """Starts a reshard under load, kills `victim` (the resharding tool, the source node or the target node)
    midway, and repairs the cluster. Returns any lost or misplaced keys.
    """
    source, target = _source_and_target(cluster)
    data.expire_again()
    stops_at = choice.randrange(slots // 2)
    with Load(cluster.redis) as load:
        load.wait_for_writes(100)
        command = _reshard_command(tool, cluster, source, target, slots)
        with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
            begun = _begun(cluster, source, target, stops_at)
            until("slots to arrive", lambda: begun() or process.poll() is not None, timeout_s=120)
            if victim == "tool":
                process.kill()
            else:
                port = (source if victim == "source" else target).address[1]
                cluster.kill(port)
                cluster.restart(port, timeout_s=_TOOL_TIMEOUT_S)
            process.wait(_TOOL_TIMEOUT_S)
        cluster.wait_for_state_ok()
        fix(tool, cluster)
        cluster.wait_until_ok()
        load.wait_for_writes(100)
    return _outcome(cluster, data, load, stops_at)


def _source_and_target(cluster: RunningCluster) -> tuple[Member, Member]:
    by_slots = sorted(cluster.primaries(), key=lambda member: len(member.slots))
    return by_slots[-1], by_slots[0]


def _begun(cluster: RunningCluster, source: Member, target: Member, count: int) -> Callable[[], bool]:
    """Returns a function that checks whether the node `target` has received `count` slots and is importing
    more.
    """

    def has_progressed() -> bool:
        there = own_view(cluster.client(target.address[1]))
        return len(there.slots) >= len(target.slots) + count and bool(there.importing)

    return has_progressed


def _outcome(cluster: RunningCluster, data: Data, load: Load, stopped_at: int) -> Outcome:
    cluster.wait_until_ok()
    return Outcome(stopped_at, load.stats, load.lost(), data.missing(), strays(cluster))
