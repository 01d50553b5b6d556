"""Slots on their way while keys expire and clients write, and one of the processes is killed: short in the
tests, long in `tests.e2e.marathon`.
"""

from __future__ import annotations

import random
import subprocess
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from starling.tools.admin.topology import Member, parse_nodes
from tests.e2e.cluster import RunningCluster
from tests.e2e.load import Load, Tally

TOOLS = ("starling", "redis-cli")
VICTIMS = ("tool", "source", "target")
EXPIRY_MS = (1000, 15_000)
OPTIONS = {"appendonly": "yes", "auto-aof-rewrite-min-size": "4mb", "enable-debug-command": "yes"}
"""For the cluster: killed nodes come back with what they have on disk, and redis-cli may compare by DEBUG
what an interrupted MIGRATE has left on two nodes. Without that it gives up, as it does on redis-servers."""
_PIPELINE = 1000
_TOOL_TIMEOUT_S = 600.0


class Data:
    """Numbered keys, of which every third expires soon."""

    def __init__(self, cluster: RunningCluster, count: int, seed: int = 0) -> None:
        self._cluster = cluster
        self._count = count
        self._random = random.Random(seed)
        self._write(range(count))

    def expire_again(self) -> None:
        """Every third key is written anew, and expires from now on at different times."""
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
        """The numbers of the keys that are gone, or have become others; what expires may be gone."""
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
    """How many keys are on nodes that do not own their slots."""
    found = 0
    for member in cluster.primaries():
        client = cluster.client(member.address[1])
        others = [slot for slot in range(16384) if slot not in member.slots]
        found += sum(client.call_all([("CLUSTER", "COUNTKEYSINSLOT", slot) for slot in others]))
    return found


@dataclass
class Outcome:
    """What came of one reshard. `stopped_at` is how many slots had arrived when the victim was killed."""

    stopped_at: int = 0
    tally: Tally = field(default_factory=Tally)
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
        words = ["--from", source.id, "--to", target.id, "--slots", str(slots), "--yes"]
        return [*cluster.command_of(tool, "reshard"), cluster.address, *words]
    words = ["--cluster-from", source.id, "--cluster-to", target.id, "--cluster-slots", str(slots)]
    return [*cluster.command_of(tool), "--cluster", "reshard", cluster.address, *words, "--cluster-yes"]


def fix(tool: str, cluster: RunningCluster) -> None:
    """Has a tool repair the cluster."""
    if tool == "starling":
        cluster.starling("fix", cluster.address, timeout_s=_TOOL_TIMEOUT_S)
    else:
        cluster.redis_cli("--cluster", "fix", cluster.address, timeout_s=_TOOL_TIMEOUT_S)


def reshard(cluster: RunningCluster, data: Data, tool: str, slots: int) -> Outcome:
    """Moves slots from the richest primary to the poorest, to the end."""
    source, target = _ends(cluster)
    data.expire_again()
    with Load(cluster.redis) as load:
        load.wait_for_writes(100)
        command = _reshard_command(tool, cluster, source, target, slots)
        done = subprocess.run(command, capture_output=True, text=True, timeout=_TOOL_TIMEOUT_S, check=False)
        assert done.returncode == 0, f"{tool}: {done.stdout[-1000:]}{done.stderr}"
        load.wait_for_writes(100)
    return _outcome(cluster, data, load, slots)


def interrupt(
    cluster: RunningCluster, data: Data, tool: str, victim: str, slots: int, choice: random.Random
) -> Outcome:
    """The same, but the tool, the source or the target is killed on the way; then the tool repairs it."""
    source, target = _ends(cluster)
    data.expire_again()
    stops_at = choice.randrange(slots // 2)
    with Load(cluster.redis) as load:
        load.wait_for_writes(100)
        command = _reshard_command(tool, cluster, source, target, slots)
        with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
            begun = _begun(cluster, source, target, stops_at)
            cluster.until("slots to arrive", lambda: begun() or process.poll() is not None, timeout_s=120)
            if victim == "tool":
                process.kill()
            else:
                port = (source if victim == "source" else target).address[1]
                cluster.kill(port)
                cluster.restart(port, timeout_s=_TOOL_TIMEOUT_S)
            process.wait(_TOOL_TIMEOUT_S)
        cluster.until("all nodes to be ok", lambda: _all_ok(cluster))
        fix(tool, cluster)
        cluster.wait_until_ok()
        load.wait_for_writes(100)
    return _outcome(cluster, data, load, stops_at)


def _ends(cluster: RunningCluster) -> tuple[Member, Member]:
    by_slots = sorted(cluster.primaries(), key=lambda member: len(member.slots))
    return by_slots[-1], by_slots[0]


def _begun(cluster: RunningCluster, source: Member, target: Member, count: int) -> Callable[[], bool]:
    """Whether so many slots have arrived, and the next ones are open."""

    client = cluster.client(target.address[1])

    def is_so() -> bool:
        lines = client.text("CLUSTER", "NODES").splitlines()
        (there,) = parse_nodes(next(line for line in lines if "myself" in line), client.address)
        return len(there.slots) >= len(target.slots) + count and bool(there.importing)

    return is_so


def _all_ok(cluster: RunningCluster) -> bool:
    return all(
        "cluster_state:ok" in cluster.client(place.port).text("CLUSTER", "INFO")
        for place in cluster.local.node_dirs
    )


def _outcome(cluster: RunningCluster, data: Data, load: Load, stopped_at: int) -> Outcome:
    cluster.wait_until_ok()
    return Outcome(stopped_at, load.tally, load.lost(), data.missing(), strays(cluster))
