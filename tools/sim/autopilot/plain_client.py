"""A client without cluster support, which sends pipelines to the standalone port of any node."""

from __future__ import annotations

import re
import socket
from functools import partial
from itertools import islice
from typing import Any, NamedTuple

from starling.tools.lib.client.connection import Arg, Client, ServerError, UnreachableError
from starling.tools.lib.histories.forms import Form
from starling.tools.lib.histories.linearizability import Kind, Operation, PipelinedOperation
from starling.tools.lib.histories.recording import PLAIN
from starling.tools.sim.history.clients import HistoryClient, keys_of
from starling.tools.sim.history.kinds import VARIATIONS
from starling.tools.sim.nodes.process import SimProcess

_PORT = 6379
DIRECTIVES = {
    "standalone_port": str(_PORT),
    "standalone_wait_ms": "2500",
    "standalone_split_transactions": "yes",  # for MSET across slots
}
_REPLY_S = 4.0
_IMPATIENT_S = 1.0
_POLL_S = 0.05
_HALF_CLOSED_SHARE = 0.15
_OUTAGE_ERROR = re.compile(
    r"(EXECABORT .* because of: )?(MASTERDOWN|NOREPLICAS|MISCONF|BUSY) "
    r"|UNCERTAIN .*( lost|may have been applied on other slots)"
    r"|(ABORTED|UNCERTAIN) Script attempted .* while the cluster is down "
)
_INVISIBLE = frozenset(("scale", *VARIATIONS)) - {"mixed-settings"}
"""In a run with only these kinds, no request may fail."""


class _Command(NamedTuple):
    parts: list[Operation]
    form: Form
    requests: list[list[Arg]]


class _Connection(Client):
    is_last_pipeline = False
    """Whether to half-close before reading the replies, as `nc -N` does. All of them must still arrive."""

    def _replies(self, connection: socket.socket, count: int) -> list[Any]:
        if self.is_last_pipeline:
            connection.shutdown(socket.SHUT_WR)
        return super()._replies(connection, count)


class PlainClient(HistoryClient):
    """Never resends a request. A redirect fails the run, as does any error that no outage explains."""

    def send_pipelines(self, process: SimProcess, pause_s_max: float = 0.08) -> None:
        rng, connection = self._random, None
        while not self._state.is_over:
            connection = connection or _Connection((self._any_address()[0], _PORT), timeout_s=_REPLY_S)
            # With few slots, a pipeline often has several requests for one key.
            slots = rng.sample(self._state.slots, rng.choice((1, 2, 3)))
            commands = [self._draw_command(slots) for _ in range(rng.choice((1, 4, 12)))]
            connection.is_last_pipeline = rng.random() < _HALF_CLOSED_SHARE
            if not self._exchange(connection, commands, self._operations) or connection.is_last_pipeline:
                connection.close()
                connection = None
            process.sleep(rng.choice((0.001, rng.uniform(0.001, pause_s_max))))

    def time_out_on_paused_nodes(self, process: SimProcess) -> None:
        """Sends pipelines to paused nodes, and gives up. If the node is still paused then, the history leaves
        them out: they must never take effect, because other nodes acknowledge newer writes meanwhile.
        """
        state = self._state
        while not state.is_over:
            process.sleep(_POLL_S)
            # Like a busy Redis, the only primary of a cluster does run them, unless it has been replaced.
            relays = (
                each for each in state.running() if each.core.management.spread or not each.core.me.owned
            )
            world = next((each.world for each in relays if each.world.is_paused), None)
            if world is None:
                continue
            resumed: list[None] = []
            world.run(partial(resumed.append, None))
            sent: list[Operation] = []
            connection = Client((world.host, _PORT), timeout_s=_IMPATIENT_S)
            self._exchange(connection, [self._draw_command(list(state.slots)) for _ in range(6)], sent)
            connection.close()
            process.sleep(_POLL_S)
            if resumed or not all(link.is_closing() for link in world.links if link.peer.owner is process):
                self._operations += sent
            else:
                state.hits["timeout on a paused node"] += 1

    def _draw_command(self, slots: list[int]) -> _Command:
        rng = self._random
        if rng.random() < 0.15:
            kind, form = rng.choice((Kind.READ, Kind.WRITE)), PLAIN
            keys = [key for slot in slots for key in keys_of(slot)[:2]]
        else:
            keys = [rng.choice(keys_of(rng.choice(slots)))]
            kind = self._draw_kind(keys[0])
            form = self._draw_form(kind, keys[0])
        parts: list[Operation] = [
            PipelinedOperation(self._number, kind, key, self._value(kind, key), self.now_us()) for key in keys
        ]
        return _Command(parts, form, self._layout.translate(form.requests(self._command(parts), keys)))

    def _exchange(self, connection: Client, commands: list[_Command], history: list[Operation]) -> bool:
        """Sends one pipeline and records its results. Returns whether the connection is still open."""
        address, is_open = connection.address, True
        results: list[Any]
        try:
            with connection.pinned():
                replies = iter(connection.pipeline([one for each in commands for one in each.requests]))
            results = [each.form.result(address, [*islice(replies, len(each.requests))]) for each in commands]
        except UnreachableError as lost:
            results, is_open = [lost] * len(commands), False
        for (parts, _, _), result in zip(commands, results, strict=True):
            error = self.record(parts, history, address, result)
            self._finished(parts[0], error)
            is_outage = not isinstance(error, ServerError) or _OUTAGE_ERROR.match(error.reply)
            if error and (not is_outage or self._state.kinds <= _INVISIBLE):
                self._state.failures.append(f"error for a plain client: {error}")
        return is_open
