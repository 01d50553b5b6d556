"""The entry node's side of an FT command: the shards must answer under one definition of the index."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from starling.cluster.commands.querying.fan_out import Answered, Coverage, Part, SlotFanOut
from starling.cluster.commands.querying.slices import Calls, run_calls
from starling.cluster.commands.search.access import check_access
from starling.cluster.search.ranking.statistics import WANTED, Statistics
from starling.cluster.server.context import Context
from starling.cluster.server.index_definitions import OFFER
from starling.cluster.server.node_calls import NodeCall, NodeCalls
from starling.protocol.gossip.slotset import ALL_SLOTS
from starling.protocol.resp.types import Reply
from starling.protocol.search_definitions import NO_DEFINITIONS, Definitions

if TYPE_CHECKING:
    from starling.cluster.search.schema import Schema
    from starling.cluster.search.steps import Steps


def fan_out(
    ctx: Context,
    work: Callable[[FanOut], Calls[Reply]],
    timeout_ms: int | None = None,
    argv: list[bytes] | None = None,
) -> Reply:
    """Blocks the client until `work` has ended. A timeout of 0 means none. `argv` replaces its request."""
    shards = FanOut(ctx, timeout_ms, argv or ctx.argv)
    return run_calls(ctx, shards.run(work(shards)))


class FanOut(SlotFanOut):
    def __init__(self, ctx: Context, timeout_ms: int | None, argv: list[bytes]) -> None:
        SlotFanOut.__init__(self, ctx, timeout_ms, argv)
        self.definitions = NO_DEFINITIONS
        """The newest that an owner of slots has. This node's own may be outdated, or from a lost change."""
        self._known = ctx.server.search.definitions()
        self._statistics = WANTED
        self._aspect: Callable[[Definitions], object] = id

    def gather(self, task: bytes | Callable[[str], bytes] = b"") -> Calls[list[Part]]:
        """Runs the request on each document once, under one definition of its index. Raises a shard's error.

        `task` can depend on the node id.
        """
        coverage = yield from self._cover_index(task)
        if any(coverage.statistics) and not coverage.error:
            self._statistics = yield from self._sum_statistics(coverage.statistics)
            coverage = yield from self._cover_index(task)
        parts = coverage.checked_parts()
        if self._ctx.session.restricted_user is not None:
            check_access(self._ctx, self.schema())
        return parts

    def _cover_index(self, task: bytes | Callable[[str], bytes]) -> Calls[Coverage]:
        """If all documents are in one slot, it asks only its owner, unless that knows another definition."""
        name, search = self._argv[1], self._ctx.server.search
        index, own = search.find(name), search.definitions().of_index(name)
        owner = None if index is None or index.schema.slot is None else self._core.owners[index.schema.slot]
        if owner is not None:
            coverage = yield from self._cover(task, owner.owned, lambda each: each.of_index(name))
        if owner is None or self.definitions.of_index(name) != own:
            coverage = yield from self._cover(task, ALL_SLOTS, lambda each: each.of_index(name))
        self._has_answers = True
        return coverage

    def _sum_statistics(self, parts: list[bytes]) -> Steps[bytes]:
        """A shard that was asked alone before a slot moved has sent none. Each then keeps to its own."""
        total = Statistics(self.budget)
        for encoded in parts:
            if not encoded:
                return b""
            yield from total.add(encoded)
        return (yield from total.encode())

    def spread(self, task: bytes = b"", slots: int = ALL_SLOTS) -> Calls[list[Part]]:
        """Runs the request on the owners of `slots`, once each has `definitions` or later ones."""
        floor = self.definitions.version
        return (yield from self._cover(task, slots, lambda each: each.version >= floor)).checked_parts()

    def resolve_alias(self) -> bytes:
        """Makes later requests name the index itself, since its alias may move meanwhile."""
        for request in self.definitions.of_index(self._argv[1])[:1]:
            self._argv = [self._argv[0], request[1], *self._argv[2:]]
        return self._argv[1]

    def schema(self, name: bytes | None = None) -> Schema:
        """Returns an index of `definitions`, by default that of the request. This node may still lack it."""
        requests = self.definitions.of_index(self._argv[1] if name is None else name)
        return self._ctx.server.search.schema_of(requests)

    def _cover(
        self, task: bytes | Callable[[str], bytes], slots: int, aspect: Callable[[Definitions], object]
    ) -> Calls[Coverage]:
        """An answer counts only if the `aspect` of its definitions is that of the newest ones."""
        self._aspect = aspect
        coverage = yield from self.cover(slots, task)
        self._known = self.definitions
        return coverage

    def _accept(self, coverage: Coverage, answers: list[Answered], rounds: int) -> Calls[Coverage]:
        """Offers the newest definitions to the shards that are behind, which are then asked again."""
        aspect, expected, defined = self._aspect, self._aspect(self.definitions), []
        for node_id, slots, answer in answers:
            definitions = (
                self._known if answer.definitions is None else Definitions.decode(answer.definitions)
            )
            if answer.owns_slots and definitions.version >= self.definitions.version:
                self.definitions = definitions
            defined.append((node_id, slots, answer, definitions))
        if aspect(self.definitions) != expected:
            coverage, expected = Coverage(coverage.wanted, coverage.wanted), aspect(self.definitions)
            defined = [] if rounds else defined  # Those of a later round may leave out skipped keys.
        offers = []
        for node_id, slots, answer, definitions in defined:
            if aspect(definitions) == expected:
                coverage.add(node_id, slots, answer)
            else:
                offers.append(NodeCall(node_id, [OFFER, self.definitions.encoded]))
        if offers:
            yield NodeCalls(offers, self._deadline_ms - self._now_ms())
            for call in offers:
                yield from self._read(call)
        return coverage

    def _shared_fields(self, is_alone: bool) -> tuple[bytes, bytes]:
        return self._known.version, b"" if is_alone and self._statistics == WANTED else self._statistics
