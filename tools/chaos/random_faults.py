"""Faults by chance, as lines of a scenario: the same seed gives the same ones in the same order."""

from __future__ import annotations

from collections.abc import Iterator
from random import Random

_KEYS = 1000
_FATAL = ("kill primary-of {0}", "kill replica-of {0}", "restart primary-of {0}", "restart replica-of {0}")
_GENTLE = (
    "pause primary-of {0}",
    "pause replica-of {0}",
    "partition primary-of {0}",
    "partition replica-of {0}",
    "partition primary-of {0} replica-of {0}",
)
_NETWORK = ("delay 5", "delay 20", "drop 0.02", "drop 0.1")


def random_rounds(random: Random) -> Iterator[list[str]]:
    """Without end. A round harms the cluster, gives it time, and heals it. It kills one node at most: with
    cluster-write-acks 1 a write is on two, and survives one."""
    while True:
        lines = []
        if random.random() < 0.3:
            lines.append(random.choice(_NETWORK))
        harms = [random.choice(_FATAL + _GENTLE)]
        if random.random() < 0.4:
            harms.append(random.choice(_GENTLE))
        if random.random() < 0.4:
            harms.append(f"move-slots {random.randint(1, 50)} primary-of {{0}}")
        random.shuffle(harms)
        for harm in harms:
            lines += [harm.format(_key(random)), f"wait {random.uniform(0, 4):.1f}"]
        yield [*lines, "heal"]


def careful_rounds(random: Random) -> Iterator[list[str]]:
    """As random_rounds(), for a cluster that somebody else has started: its network is not ours to cut, and
    its data count, so that a primary comes back only when it has been replaced."""
    while True:
        harm, key = random.choice(("kill", "pause")), _key(random)
        choices = (
            [f"{harm} primary-of {key}", "wait-failover"],
            [f"{harm} replica-of {key}"],
            [f"move-slots {random.randint(1, 50)} primary-of {key}"],
        )
        yield [*random.choice(choices), f"wait {random.uniform(0, 4):.1f}", "heal"]


def _key(random: Random) -> str:
    return f"key:{random.randrange(_KEYS)}"
