"""Asks nodes whose replies a command can do without, so that a stopped or frozen one does not stall it."""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterable
from typing import Final

from starling.cluster.node.standalone.routing.pipeline import Pipeline
from starling.cluster.node.standalone.routing.request import Request, for_node
from starling.cluster.node.standalone.routing.tunnels import PROBE_PERIOD_MS, Tunnels

_WAIT_MAX_MS: Final = 900
"""A client that gets NOSCRIPT and then loads its script waits twice, and so still under two seconds."""


class Survey:
    """Sends a command to several nodes for a client that has no other request outstanding."""

    def __init__(self, tunnels: Tunnels, pipeline: Pipeline) -> None:
        self.tunnels = tunnels
        self._pipeline = pipeline

    def ask(
        self,
        argv: list[bytes],
        node_ids: Iterable[str] | None = None,
        *,
        insists: bool = False,
        is_enough: Callable[[Request], bool] | None = None,
    ) -> Generator[list[Request], None, list[Request]]:
        """Returns the ended requests, by default one for each member that seems alive, this node's first.

        With `insists`, a node that is known to be silent is asked too, and one that postpones the command, as
        during a script, is awaited. The first reply that `is_enough` ends all waiting.
        """
        tunnels, me = self.tunnels, self.tunnels.core.me
        if node_ids is None:
            node_ids = [peer.node_id for peer in (me, *tunnels.core.members.others) if not peer.seems_down()]
        parts = {each: for_node(each, argv) for each in node_ids if insists or not tunnels.is_silent(each)}
        began_ms, unchecked = tunnels.world.now_ms(), dict(parts)
        has_enough = False

        def gives_up(node_id: str) -> bool:
            nonlocal has_enough
            if is_enough is not None and not has_enough:
                ended = [each for each, part in unchecked.items() if part.is_done]
                has_enough = any(is_enough(unchecked.pop(each)) for each in ended)
            waited_ms = tunnels.world.now_ms() - began_ms
            if has_enough or waited_ms < PROBE_PERIOD_MS or node_id == me.node_id:
                return has_enough
            self._pipeline.probe(node_id)
            is_overdue = waited_ms >= _WAIT_MAX_MS and not (insists and parts[node_id].is_sent)
            return is_overdue or tunnels.is_silent(node_id)

        for part in parts.values():
            assert part.options is not None
            part.options.gives_up = gives_up
        asked = list(parts.values())
        try:
            if asked:
                yield asked
        finally:
            parts.clear()  # This breaks the reference cycles through gives_up().
            unchecked.clear()
        return asked
