"""`starling sim power-cuts`: checks the appendfsync guarantees of one node under simulated power cuts.

Each seed runs a few writers and occasional AOF rewrites, and cuts the power several times on the same disk. A
cut comes at a random time or in the middle of a disk change, including changes during the restart after a
cut. Unsynced data is lost or torn. After each restart, the data is compared with the acknowledged writes.
"""

from __future__ import annotations

import random
from dataclasses import dataclass

from starling.cluster.node.world import Link
from starling.protocol.resp.primitives import encode_command
from starling.protocol.resp.reader import ReplyReader
from starling.protocol.resp.types import ErrorReply
from starling.tools.sim.clock import Simulation
from starling.tools.sim.nodes.cluster import SimCluster, SimHost
from starling.tools.sim.nodes.network import SimEndpoint
from starling.tools.sim.nodes.scheduler import ProcessEnded

POLICIES = ("always", "everysec")
LOSS_MS_MAX = 2000
_CUTS = 4
_WRITERS = 3
_ROUND_MS_MAX = 5000
_CHANGES_MAX = 150
_STARTS_MAX = 100


class DurabilityViolation(Exception):
    """The node violated the durability guarantee of its appendfsync policy."""


@dataclass(frozen=True, slots=True)
class Outcome:
    """The result of one seed, summed over all power cuts. `broken` describes the violation, or is empty."""

    seed: int
    policy: str
    acknowledged: int
    lost: int
    broken: str


class Writer(SimEndpoint):
    """A client that pushes 0, 1, 2, ... to its own Redis list, sometimes two numbers in one MULTI/EXEC."""

    def __init__(self, simulation: Simulation, rng: random.Random, key: str) -> None:
        self.key = key.encode()
        self.acknowledged_ms: list[int] = []
        """Element n is the simulated time at which the RPUSH of the number n was acknowledged."""
        self._simulation = simulation
        self._rng = rng
        self._reader = ReplyReader()
        self._missing = 0
        self._numbers = 0

    def connected(self, link: Link) -> None:
        self._link = link
        self._write()

    def received(self, data: bytes) -> None:
        """Parses replies. Once the current RPUSH or transaction is fully answered, records it as acknowledged
        and schedules the next write.
        """
        self._reader.feed(data)
        for reply in self._reader.replies():
            if isinstance(reply, ErrorReply):
                raise DurabilityViolation(f"{self.key.decode()} got {reply!r}")
            self._missing -= 1
            if not self._missing:
                self.acknowledged_ms += [self._simulation.now_ms] * self._numbers
                delay_us = self._rng.choice((0, 200, 5000, 300_000))
                self._simulation.after(delay_us, "writer", "write", self._write)

    def _write(self) -> None:
        if self._link is None or self._ended:
            return
        number = len(self.acknowledged_ms)
        self._numbers = 1 if number % 5 else 2
        commands = [[b"RPUSH", self.key, b"%d" % (number + more)] for more in range(self._numbers)]
        if self._numbers > 1:
            commands = [[b"MULTI"], *commands, [b"EXEC"]]
        self._missing = len(commands)
        self._link.write(b"".join(map(encode_command, commands)))


class Trial:
    """One AOF durability test: cuts a simulated node's power several times under write load, and checks its
    data after each restart.
    """

    def __init__(self, seed: int, policy: str) -> None:
        self._rng = random.Random(f"power {seed} {policy}")
        rng = self._rng
        self._policy = policy
        self._cluster = SimCluster(
            seed,
            0,
            cluster_enabled="no",
            databases="1",
            appendonly="yes",
            appendfsync=policy,
            auto_aof_rewrite_min_size=rng.choice(("1kb", "64mb")),
            aof_use_rdb_preamble=rng.choice(("yes", "yes", "no")),
        )
        self._host = SimHost(self._cluster, "10.0.0.1")
        self._kept: dict[bytes, int] = {}
        self.acknowledged = 0
        self.lost = 0

    def run(self) -> None:
        """Repeatedly writes, cuts the power, restarts the node and checks its data.

        Raises DurabilityViolation if the data is corrupt, or more was lost than the appendfsync policy
        allows.
        """
        for round_number in range(_CUTS):
            writers = self._write_until_cut(round_number)
            self._restart()
            self._check(writers)

    def _write_until_cut(self, round_number: int) -> list[Writer]:
        """Runs writing clients until a power cut at a random time. Returns the clients, which know the
        acknowledged writes.
        """
        rng, simulation, disk = self._rng, self._cluster.simulation, self._host.disk
        writers = [Writer(simulation, rng, f"list:{round_number}:{number}") for number in range(_WRITERS)]
        for writer in writers:
            self._cluster.connect(self._host.host, writer)
        simulation.run_for(rng.randrange(50))
        disk.changes_left = rng.randrange(_CHANGES_MAX) if rng.random() < 0.5 else None
        end_ms = simulation.now_ms + rng.randrange(1, _ROUND_MS_MAX)
        rewrite_ms = simulation.now_ms + rng.randrange(_ROUND_MS_MAX)
        while simulation.now_ms < end_ms and self._host.world.alive:
            simulation.step()
            if simulation.now_ms >= rewrite_ms and self._host.world.alive:
                rewrite_ms = end_ms
                self._host.world.run(self._rewrite)
        self._cut_ms = simulation.now_ms
        self._host.crash()
        self._cut()
        simulation.run_for(20)
        return writers

    def _rewrite(self) -> None:
        self._host.node.persistence.aof_rewriter.request_rewrite()

    def _cut(self) -> None:
        self._host.disk.changes_left = None
        self._host.disk.cut_power(self._rng)

    def _restart(self) -> None:
        """Restarts the node, sometimes cutting the power again during startup."""
        for tried in range(_STARTS_MAX):
            self._host.disk.changes_left = tried if self._rng.random() < 0.3 else None
            try:
                self._host.start()
            except ProcessEnded:
                self._cut()
                continue
            self._host.disk.changes_left = None
            return
        raise DurabilityViolation("the node no longer starts")

    def _check(self, writers: list[Writer]) -> None:
        for key, count in self._kept.items():
            found = self._read_list(key)
            if len(found) != count:
                raise DurabilityViolation(
                    f"{key.decode()} had {count} after the last cut, and has {len(found)}"
                )
        for writer in writers:
            found = self._read_list(writer.key)
            self._kept[writer.key] = len(found)
            self._check_writer(writer, found)

    def _read_list(self, key: bytes) -> list[int]:
        reply = self._host.call("LRANGE", key, "0", "-1")
        if not isinstance(reply, list):
            raise DurabilityViolation(f"LRANGE gave {reply!r}")
        return [int(str(each, "ascii")) for each in reply if isinstance(each, bytes)]

    def _check_writer(self, writer: Writer, found: list[int]) -> None:
        key, acknowledged_ms = writer.key.decode(), writer.acknowledged_ms
        if found != list(range(len(found))):
            raise DurabilityViolation(f"{key} has gaps: {found}")
        if found and found[-1] % 5 == 0:
            raise DurabilityViolation(f"{key} ends with half a transaction: {found[-3:]}")
        lost_ms = acknowledged_ms[len(found) :]
        self.acknowledged += len(acknowledged_ms)
        self.lost += len(lost_ms)
        if lost_ms and self._policy == "always":
            raise DurabilityViolation(f"{key} lost {len(lost_ms)} acknowledged writes")
        if lost_ms and self._cut_ms - lost_ms[0] >= LOSS_MS_MAX:
            raise DurabilityViolation(
                f"{key} lost a write acknowledged {self._cut_ms - lost_ms[0]} ms before the cut"
            )


def try_power_cuts(job: tuple[int, str]) -> Outcome:
    """Runs the power cut test for one (seed, appendfsync policy) pair. Returns the numbers of acknowledged
    and lost writes, and any violation.
    """
    seed, policy = job
    trial = Trial(seed, policy)
    broken = ""
    try:
        trial.run()
    except Exception as error:
        # Any exception counts as a failure, because it would crash a real node.
        broken = f"{type(error).__name__}: {error}"
    return Outcome(seed, policy, trial.acknowledged, trial.lost, broken)
