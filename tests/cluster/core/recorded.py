"""The core simulator, with a record of what its nodes do and with waits that fail the test."""

from __future__ import annotations

import copy
import random
from collections import defaultdict
from collections.abc import Callable
from typing import Any

from starling.cluster.core.core import Core, Settings
from starling.cluster.core.effects import Address, Effect, Send
from starling.protocol.gossip.codec import decode, encode
from starling.protocol.gossip.messages import Message
from starling.tools.sim.cores.cluster import CoreCluster
from starling.tools.sim.cores.network import LinkConditions
from starling.tools.sim.cores.nodes import SimNode


class RecordedCluster(CoreCluster):
    """Starts with `nodes` nodes that do not know each other. All messages pass through the real codec.

    `sent` has the time, source and target of each message, and `effects` each node's other effects. Replicas
    in `lagging` do not catch up with their primaries. Messages for which `drops(source, message)` is true are
    lost, even over TCP.
    """

    def __init__(
        self,
        seed: int = 1,
        *,
        nodes: int = 0,
        latency_ms: int = 1,
        loss: float = 0,
        node_timeout_ms: int = 1000,
    ) -> None:
        conditions = LinkConditions(latency_ms * 1000, latency_ms * 1000, loss)
        super().__init__(seed, settings=Settings(node_timeout_ms=node_timeout_ms), conditions=conditions)
        self.sent: list[tuple[int, str, str, Message]] = []
        self.effects: dict[str, list[Effect]] = defaultdict(list)
        self.lagging: set[str] = set()
        self.drops: Callable[[str, Message], bool] = lambda _source, _message: False
        for number in range(1, nodes + 1):
            self.add(f"n{number}")

    def add_on_port(self, number: int, host: str, saved: str | None = None) -> Core:
        """Starts a node at 10.0.0.4, port 7000 + `number`, that takes `host` for its own address."""
        address, rng = Address("10.0.0.4", 17000 + number), random.Random(number)
        ports = {"port": 7000 + number, "bus_port": address.port}
        core = Core(copy.copy(self.settings), rng, self.now_ms, host=host, saved=saved, **ports)
        self._register(SimNode(f"n{number}", number, core, address))
        return core

    def until(self, condition: Callable[[], bool], limit_ms: int) -> int:
        """Runs until the condition holds, and returns the elapsed milliseconds."""
        took_ms = self.run_until(condition, limit_ms)
        assert took_ms is not None, f"not within {limit_ms} ms"
        return took_ms

    def until_all(self, holds: Callable[[Core], bool], limit_ms: int) -> int:
        return self.until(lambda: all(holds(node.core) for node in self.running()), limit_ms)

    def receive(self, name: str, source: Address, message: Message) -> None:
        self._deliver(self.nodes[name], source, message, 0)

    def messages(self, kind: type) -> list[Any]:
        return [message for *_, message in self.sent if isinstance(message, kind)]

    def emitted(self, name: str, kind: type) -> list[Any]:
        return [effect for effect in self.effects[name] if isinstance(effect, kind)]

    def owner(self, slot: int, seen_by: str) -> str:
        return self.name_of(self.core(seen_by).owners.id_of(slot))

    def _execute_effect(self, node: SimNode, effect: Effect) -> None:
        if isinstance(effect, Send):
            target = self.by_address.get(effect.to)
            self.sent.append((self.now_ms, node.name, target.name if target else "?", effect.message))
            if self.drops(node.name, effect.message):
                return
            effect = Send(effect.to, decode(encode(effect.message)), effect.reliable, effect.receiver)
        else:
            self.effects[node.name].append(effect)
        super()._execute_effect(node, effect)

    def _report_replication_status(self, node: SimNode, now_ms: int) -> None:
        if node.name not in self.lagging:
            super()._report_replication_status(node, now_ms)


def formed(primaries: int, replicas: int = 0, *, run_ms: int = 0, **options: Any) -> RecordedCluster:
    """Returns a cluster that was formed with CLUSTER MEET, `run_ms` after its replicas have synced."""
    cluster = RecordedCluster(**options)
    cluster.form(primaries, replicas)
    assert cluster.agree() and all(node.core.is_ok for node in cluster.running())
    cluster.until_all(lambda core: not core.me.is_replica or core.local_copy.data.state.is_complete, 10_000)
    cluster.run(run_ms)
    return cluster


def loaded(primaries: int, replicas: int = 0, *, run_ms: int = 0, **options: Any) -> RecordedCluster:
    """Like formed(), but much faster, because the nodes know each other from the start."""
    cluster = RecordedCluster(**options)
    cluster.load(primaries * (1 + replicas), primaries)
    cluster.run(run_ms)
    return cluster
