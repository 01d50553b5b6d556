"""Draws the cluster and the faults of a pair in advance, so that both of its runs get the same ones."""

from __future__ import annotations

import random
from dataclasses import dataclass
from typing import get_args

from starling.cluster.node.lifecycle.health import CHILD_STALL_MIN_MS
from starling.tools.sim.nodes.cluster import PORT
from starling.tools.sim.nodes.disk import DiskFault

SCRIPTS = ("endless-script", "long-script")
KINDS: tuple[str, ...] = (*get_args(DiskFault), "failed-snapshots", *SCRIPTS)
_SHAPES = (*[(1, 2)] * 7, (1, 4), (3, 1), (3, 1), (3, 1), (3, 2))
"""The numbers of shards and of replicas. Large clusters are rare because they take longer to simulate."""
_DISK_COMMANDS = ("", "", "BGSAVE", "BGREWRITEAOF", "CLUSTER SAVECONFIG", "CLUSTER SAVECONFIG")


@dataclass(frozen=True)
class Spell:
    """The time for which a node is sick, or for which its shard gets scripts. Member 0 begins as primary."""

    shard: int
    member: int
    begins_ms: int
    ends_ms: int


@dataclass(frozen=True)
class Plan:
    """All that a seed decides. Times count from when the cluster is ready."""

    seed: int
    kind: str
    shards: int
    replicas: int
    settings: dict[str, str]
    spread: str
    spells: tuple[Spell, ...]
    takes_ms: int
    """The duration of a slow fsync, or of a long script."""
    command: str
    """What a node is sent when its disk breaks, or what a script does to a key before it loops."""
    retry_ms: int
    incident: str
    """Another fault, which strikes at `incident_ms` and lasts for `incident_lasts_ms`."""
    incident_ms: int
    incident_lasts_ms: int

    @property
    def timeout_ms(self) -> int:
        return int(self.settings["cluster_node_timeout"])

    @property
    def ends_ms(self) -> int:
        return max(self.incident_ms + self.incident_lasts_ms, *(each.ends_ms for each in self.spells))

    @property
    def summary(self) -> str:
        shape = f"{self.shards}x{self.replicas + 1} nodes"
        acks = f"acks {self.settings['cluster_write_acks']}"
        parts = (f"{self.kind} on {self.spread}", self.incident, shape, acks, f"timeout {self.timeout_ms}")
        fsync = self.settings.get("appendfsync")
        return ", ".join(filter(None, (*parts, f"appendfsync {fsync}" if fsync else "no AOF")))


def draw_kind(seed: int, kinds: tuple[str, ...]) -> str:
    """Returns the same kind as without a selection if possible, so that --only keeps a seed's history."""
    rng = random.Random(f"kind of pair {seed}")
    kind = rng.choice((*KINDS, *SCRIPTS, "endless-script"))
    return kind if kind in kinds else rng.choice(kinds)


def draw_plan(seed: int, kind: str) -> Plan:
    rng = random.Random(f"pair {seed}")
    shards, replicas = rng.choice(_SHAPES)
    timeout_ms = rng.choice((1000, 2000, 2000, 5000))
    settings = _draw_settings(rng, kind, shards, replicas, timeout_ms)
    lasts_ms = rng.choice((2, 4)) * timeout_ms
    if kind in SCRIPTS:
        targets = [(shard, 0) for shard in range(shards)]
        takes_ms = int(timeout_ms * rng.choice((0.2, 0.5, 0.9, 1.05, 1.5)))
        command = rng.choice(("GET", "GET", "DEL", "FLUSHALL" if kind == "endless-script" else "DEL"))
        incidents = ["", "reconnect", "reconnect", *["restart-replica", "crash"] * (replicas > 1)]
    else:
        targets = [(shard, member) for shard in range(shards) for member in range(replicas + 1)]
        takes_ms, command = rng.choice((200, 3000, 8000, 8000)), rng.choice(_DISK_COMMANDS)
        incidents = ["", "", "", "", "reconnect", "restart-replica"]
        if kind in ("slow", "hanging-fsync", "hanging"):
            lasts_ms += CHILD_STALL_MIN_MS if (command, shards, replicas) == ("BGSAVE", 1, 2) else 7000
    spread, spells = _draw_spells(rng, targets, timeout_ms, lasts_ms)
    incident = rng.choice(incidents + ["crash-elsewhere"] * 2 * (shards > 1))
    incident_ms = spells[0].begins_ms + rng.choice((-300, -10, rng.randrange(lasts_ms)))
    incident_lasts_ms = rng.choice((20, 500, 2 * timeout_ms)) if incident else 0
    if incident.startswith("crash"):
        incident_ms, incident_lasts_ms = rng.randrange(lasts_ms), 2 * timeout_ms
    return Plan(
        seed, kind, shards, replicas, settings, spread, spells, takes_ms, command,
        rng.choice((10, 10, 300, timeout_ms)), incident, incident_ms, incident_lasts_ms,
    )  # fmt: skip


def _draw_settings(
    rng: random.Random, kind: str, shards: int, replicas: int, timeout_ms: int
) -> dict[str, str]:
    settings = {
        "cluster_node_timeout": str(timeout_ms),
        "busy_reply_threshold": str(timeout_ms),
        "cluster_write_acks": rng.choice("011"),
        "cluster_fast_failover": rng.choice(("yes", "no")),
        "repl_diskless_sync_delay": rng.choice("0015"),
        "save": "3 1" if rng.random() < 0.3 or kind == "failed-snapshots" else "",
    }
    if fsync := rng.choice(("", "", "" if kind in SCRIPTS else "everysec", "everysec", "always", "no")):
        settings |= {"appendonly": "yes", "appendfsync": fsync}
    if shards == 1 or rng.random() < 0.5:
        settings["cluster_seeds"] = " ".join(f"10.0.0.{number}:{PORT}" for number in (1, 2, 3))
        settings |= {"cluster_replicas": str(replicas), "cluster_settle_ms": "300"}
        settings |= {"cluster_unsharded": "yes"} if shards == 1 else {"cluster_shards": str(shards)}
    return settings


def _draw_spells(
    rng: random.Random, targets: list[tuple[int, int]], timeout_ms: int, lasts_ms: int
) -> tuple[str, tuple[Spell, ...]]:
    # The first shard's primary usually comes first, so that it hands over to a node that falls sick later.
    fixed = int(rng.random() < 0.8)
    targets[fixed:] = rng.sample(targets[fixed:], len(targets) - fixed)
    spread = rng.choice(("one", "some", "all", "all")) if len(targets) > 1 else "all"
    if spread != "all":
        del targets[1 if spread == "one" else rng.randrange(2, len(targets)) :]
    stagger_ms = rng.choice((0, timeout_ms, 6000))
    starts = [500, *(500 + rng.randint(0, stagger_ms) for _ in targets[1:])]
    ends_together = rng.random() < 0.5
    return spread, tuple(
        Spell(*target, start, (max(starts) if ends_together else start) + lasts_ms)
        for target, start in zip(targets, starts, strict=True)
    )
