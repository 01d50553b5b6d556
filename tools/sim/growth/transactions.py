"""A plain client that also sends transactions across the slots of a whole database."""

from __future__ import annotations

from typing import Any, override

from starling.tools.lib.client.connection import Address, ServerError
from starling.tools.lib.histories.forms import Form
from starling.tools.lib.histories.linearizability import Kind, Operation, PipelinedOperation
from starling.tools.sim.autopilot.plain_client import PlainClient, _Command

_SHARE = 0.2


class _EqualReplies(Form):
    @override
    def result(self, address: Address, replies: list[Any]) -> Any:
        if isinstance(last := replies[-1], list) and len({*map(str, last)}) > 1:
            return ServerError(address, "ERR counters that only change together differ")
        return super().result(address, replies)


class CrossSlotClient(PlainClient):
    """Increments all of `Setup.equal_counters` in one MULTI."""

    @override
    def _draw_command(self, slots: list[int]) -> _Command:
        keys = self._state.setup.equal_counters
        if not keys or self._random.random() >= _SHARE:
            return super()._draw_command(slots)
        *others, last = keys = tuple(self._random.sample(keys, len(keys)))
        form = _EqualReplies(in_transaction=True, before=tuple(("INCR", key) for key in others))
        parts: list[Operation] = [
            PipelinedOperation(self._number, Kind.INCREMENT, key, None, self.now_us()) for key in keys
        ]
        return _Command(parts, form, self._layout.translate(form.requests(["INCR", last], keys)))
