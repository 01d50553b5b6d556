"""Generates random faults as lines of a chaos scenario. The same seed gives the same faults in the same
order.
"""

from __future__ import annotations

from collections.abc import Iterator
from random import Random

from starling.tools.faults.workload import MOVING_SLOTS
from starling.tools.lib.histories.recording import tag_of

_KEYS = 1000
_ONE_SHARD_NODES = 4
"""A cluster of one shard for random faults has at least three voters and a spare."""
_FATAL = ("kill {}", "kill {}", "restart {}", "restart-with {settings} {}", "lose-data {}", "lose-folder {}")
"""Scenario lines for the faults that destroy a node's in-memory data.

With cluster-write-acks 1, an acknowledged write may exist only on the primary and one replica. Two of these
faults could destroy both copies, so at most one is injected before the cluster is healed.
"""
_NON_FATAL = ("pause {}", "partition {}", "partition {} replica-of {key}")
_NETWORK = ("delay 5", "delay 20", "drop 0.02", "drop 0.1")
_SETTINGS = (
    "appendonly=yes,appendfsync=always",
    "appendonly=yes,appendfsync=everysec",
    "appendonly=no",
    "repl-diskless-sync=no",
    "repl-diskless-sync=yes",
    "repl-backlog-size=16384",
    "repl-backlog-size=1048576",
)
_PERSISTENCE = ("config-set {settings} {}", "save {}")
_OPERATIONS = ("failover replica-of {key}", "force-failover replica-of {key}", *_PERSISTENCE)
_SHRINKING = ("pause", "partition", "drop", "failover", "force-failover", "leave")


def random_rounds(random: Random, nodes: int = 9) -> Iterator[list[str]]:
    """Yields random rounds of a chaos scenario forever, each as a list of lines, for a cluster of `nodes`
    nodes.

    A round starts admin operations, injects faults while they run, and heals the cluster. Nodes that a round
    adds are removed within two rounds.
    """
    while True:
        chance = random.random()
        if chance < 0.15:
            yield _round(random, concurrent=f"join primary-of {_moving_key(random)}")
            # A fault may have prevented the join, so add another node for del-node to remove.
            add_replica = f"add-node primary-of {_moving_key(random)}"
            yield [add_replica, "wait-ok", *_round(random, concurrent="leave")]
        elif chance < 0.3:
            new = f"node {nodes + 1}"
            shard = ["add-node", f"add-node {new}", f"wait-replicas 1 {new}"]
            yield [*shard, *_round(random, target=new)]
            yield _round(random)
        else:
            yield _round(random)
            continue
        yield ["trim", *_round(random)]


def _round(random: Random, *, target: str = "", concurrent: str = "") -> list[str]:
    """Returns the scenario lines of one random round: a reshard, some faults, and a final `heal`.

    `target` selects the node that receives the resharded slots. `concurrent` is an extra line, such as
    "leave", that starts just before the faults.
    """
    key = _moving_key(random)
    tool = random.choice(("reshard", "redis-cli-reshard"))
    reshard = f"{tool} {random.randint(4, 16)} primary-of {key} {target}".rstrip()
    reshards_first = bool(target) or random.random() < 0.8
    ends = ("migration source", "migration target") * 2 if reshards_first else ()
    nodes = (*ends, f"primary-of {key}", f"replica-of {key}", f"primary-of {_key(random)}")

    def draw(choices: tuple[str, ...], node: str = "") -> str:
        node = node or random.choice(nodes)
        return random.choice(choices).format(node, key=key, settings=random.choice(_SETTINGS))

    # del-node removes a copy of the data, so no second fault may keep the other replicas out of sync.
    is_single = concurrent == "leave"
    lines = [draw(_NETWORK)] if random.random() < 0.3 and not is_single else []
    lines += [draw(_PERSISTENCE, f"primary-of {key}")] if random.random() < 0.4 else []
    lines += ["wait 1", *([reshard, "wait-open"] if reshards_first else [])]
    lines += [concurrent, f"wait {random.uniform(0, 0.4):.1f}"] if concurrent else []
    events = [draw(_FATAL + _NON_FATAL)]
    if random.random() < 0.4 and not is_single:
        events.append(draw(_NON_FATAL))
    if random.random() < 0.4:
        events.append(draw(_OPERATIONS))
    random.shuffle(events)
    if reshards_first and random.random() < 0.4:
        # The interrupted reshard leaves its slots open, and fix may run during the faults.
        at = random.randint(0, len(events))
        events.insert(at, "interrupt")
        events.insert(random.randint(at + 1, len(events)), "fix")
    elif not reshards_first:
        events.insert(random.randint(0, len(events)), reshard)
    for event in events:
        lines += [event, f"wait {random.choice((0, 0.3, random.uniform(0, 3))):.1f}"]
    return [*lines, f"wait {random.uniform(1, 5):.1f}", "heal"]


def managed_rounds(random: Random, shards: int) -> Iterator[list[str]]:
    """Yields random rounds for a self-managing cluster of `shards` shards. Each changes the shape or drains a
    node, injects faults while the autopilot works, and expects the cluster to become stable after the heal.
    The cluster needs spares for one more shard. With `shards` 1, it is only drained.
    """
    is_grown = False
    while True:
        key = _moving_key(random)
        nodes = ("autopilot coordinator",) * 2 + (f"primary-of {key}", f"replica-of {key}", "autopilot spare")
        lines = [random.choice(_NETWORK)] if random.random() < 0.3 else []
        undo = []
        if shards == 1 or (not is_grown and random.random() < 0.4):
            node = f"node {random.randint(1, shards if shards > 1 else _ONE_SHARD_NODES)}"
            lines, undo = [*lines, f"drain {node}"], [f"undrain {node}"]
        else:
            is_grown = not is_grown
            lines.append(f"scale {shards + is_grown}")
        events = [random.choice(_FATAL + _NON_FATAL)]
        events += [random.choice(_NON_FATAL + _OPERATIONS)] if random.random() < 0.4 else []
        for event in events:
            lines.append(f"wait {random.uniform(0, 2):.1f}")
            lines.append(event.format(random.choice(nodes), key=key, settings=random.choice(_SETTINGS)))
        yield [*lines, f"wait {random.uniform(1, 6):.1f}", "heal", "wait-stable", *undo]


def for_lone_primaries(lines: list[str]) -> list[str]:
    """Adapts a round to `cluster-write-acks auto`, with which a primary may hold the only in-sync copy.

    Every node keeps its AOF, and one loses its files only in a round in which nothing else can shrink an
    in-sync set.
    """
    lines = [line.replace("appendonly=no", _SETTINGS[0]) for line in lines]
    if any(line.startswith("lose-") for line in lines):
        return [line for line in lines if not line.startswith(_SHRINKING)]
    return lines


def _moving_key(random: Random) -> str:
    return tag_of(random.choice(MOVING_SLOTS))


def conservative_rounds(random: Random, *, moves_slots: bool = True) -> Iterator[list[str]]:
    """Yields random rounds that are safe for a user's existing cluster. A round is a list of scenario lines:
    one fault, then `heal`.

    There are no network faults, because that cluster's traffic does not pass through the test proxy. A killed
    primary is restarted only after its failover, so that its stale data cannot overwrite its replicas' data.
    """
    while True:
        fault, key = random.choice(("kill", "pause")), _key(random)
        choices = (
            [f"{fault} primary-of {key}", "wait-failover"],
            [f"{fault} replica-of {key}"],
            [f"move-slots {random.randint(1, 50)} primary-of {key}"],
        )
        yield [*random.choice(choices[: 2 + moves_slots]), f"wait {random.uniform(0, 4):.1f}", "heal"]


def _key(random: Random) -> str:
    return f"key:{random.randrange(_KEYS)}"
