"""WATCH and EXEC. The entry node queues a transaction and sends it whole, so that no part can run alone.

If a stream with a WATCH was lost, the transaction fails.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import reduce
from typing import Final

from starling.cluster.engine.command_table import CommandEntry, merge_slots
from starling.cluster.engine.routed import CONTROL, UNWATCH
from starling.cluster.node.standalone.routing.node_stream import NodeStream
from starling.cluster.node.standalone.routing.pipeline import Pipeline
from starling.cluster.node.standalone.routing.request import (
    Options,
    Pieces,
    Procedure,
    Request,
    is_error,
    may_have_applied,
    reply_in_part,
    to_array,
    to_pieces,
)
from starling.cluster.node.standalone.routing.scripts import BY_SHA, Sources, attach_script, fetch
from starling.cluster.node.standalone.routing.splitting import merge, split
from starling.cluster.node.standalone.routing.survey import Survey
from starling.cluster.server.selection import database_index, set_has_database
from starling.cluster.session.session import NO_KEYS, SEVERAL_SLOTS, Session
from starling.cluster.spec.uncertain import invites_resend
from starling.protocol.resp.reply_scanner import split_array
from starling.protocol.resp.types import NULL_ARRAY, OK
from starling.protocol.spread import HOME_SLOT

Queue = list[tuple[CommandEntry, list[bytes]]]

_CROSS_SLOT: Final = (
    b"-CROSSSLOT The keys of a transaction, including watched ones, must hash to the same slot. Give them "
    b"the same {hash tag}, use a pipeline without MULTI, or see standalone-split-transactions\r\n"
)
_ELSEWHERE: Final = -1
"""The database under which the entry node lists watched keys, so that none of its own writes touches them."""


class Transactions:
    """One client's watches are all in one slot, and are kept by the stream to that slot's node."""

    def __init__(self, survey: Survey, session: Session, pipeline: Pipeline) -> None:
        self._server, self._owners = survey.tunnels.server, survey.tunnels.core.owners
        self._survey = survey
        self._session = session
        self._pipeline = pipeline
        self._streams: dict[NodeStream | None, bool] = {}
        """The streams with watches, and whether each needed ASKING. There are several after a slot move."""
        self._slot = NO_KEYS

    def watch(self, argv: list[bytes], slot: int) -> Procedure:
        if merge_slots(self._slot, slot) == SEVERAL_SLOTS:
            return [_CROSS_SLOT]
        request = Request(argv, slot, writes=False)
        yield [request]
        if not is_error(request.reply):
            self._slot = slot
            self._streams[self._pipeline.streams.get(request.node_id)] = request.is_asking
            for key in argv[1:]:
                self._server.watches.watch(self._session, (_ELSEWHERE, key), exists=False)
        return request.reply

    def release_watches(self) -> None:
        """Ends the watches on the owners once a command such as DISCARD has ended them here."""
        if self._streams and not self._session.watched:
            for stream in filter(None, self._streams):
                stream.add_command([CONTROL, UNWATCH])
                stream.flush()
            self._streams, self._slot = {}, NO_KEYS

    def execute(self, argv: list[bytes], queue: Queue) -> Procedure:
        self._session.forget_transaction()
        # The watches must last while scripts are fetched.
        sources = yield from fetch(self._survey, [each[1] for entry, each in queue if entry.name in BY_SHA])
        self._server.watches.forget(self._session)
        reply = yield from self._execute(argv, queue, sources)
        self.release_watches()
        has_run = not is_error(reply) and reply != to_pieces(NULL_ARRAY, self._session.protocol)
        if selects := [command for entry, command in queue if entry.name == "select"]:
            if has_run:  # SELECT itself ran on another node.
                self._session.context.select(database_index(selects[-1][1]))
                set_has_database(self._session, has_database=True)
            self._pipeline.database_changed()
        return reply

    def _execute(self, argv: list[bytes], queue: Queue, sources: Sources) -> Procedure:
        slot = reduce(merge_slots, [entry.slot(command) for entry, command in queue], self._slot)
        if not self._server.is_spread(self._session.database):
            slot = merge_slots(HOME_SLOT, self._slot) if self._server.is_sharded else HOME_SLOT
        if slot == SEVERAL_SLOTS:
            if self._streams or not self._server.options.standalone_split_transactions:
                return [_CROSS_SLOT]
            return (yield from self._execute_by_slot(argv, queue, sources))
        request = self._request(argv, slot, queue, sources)
        if not self._streams or self._pin_to_watches(request):
            yield [request]
            if not request.was_refused:
                return request.reply
        return to_pieces(NULL_ARRAY, self._session.protocol)

    def _pin_to_watches(self, request: Request) -> bool:
        """Returns False if a change of a watched key could have gone unnoticed."""
        (stream, request.is_asking), *others = self._streams.items()
        if stream is None or stream.is_closed or others:
            return False
        assert request.options is not None
        request.options.node_id = stream.node_id
        return request.is_asking or self._owners.id_of(self._slot) == stream.node_id

    def _request(self, argv: list[bytes], slot: int, queue: Queue, sources: Sources) -> Request:
        request = Request(argv, slot, any(entry.may_replicate for entry, _ in queue))
        request.options = Options(queued=[command for _, command in queue])
        request.options.scripts.update(sources)
        for entry, command in queue:
            if entry.runs_scripts:
                attach_script(self._server, request, entry, command)
        return request

    def _execute_by_slot(self, argv: list[bytes], queue: Queue, sources: Sources) -> Procedure:
        """Runs one transaction per slot. If one fails as a whole, each of its commands gets that error."""
        queues: dict[int, Queue] = {}
        parts_of: list[dict[int, list[bytes]]] = []
        # Each part begins with a SELECT, because an earlier part may have changed the stream's database.
        initial = b"%d" % self._session.database
        select = next(((entry, [each[0], initial]) for entry, each in queue if entry.name == "select"), None)
        selected: dict[int, list[bytes]] = {}
        for entry, command in queue:
            if entry.name == "select":
                select = entry, command
                parts_of.append({})
                continue
            slot = entry.slot(command)
            parts = (
                split(command, entry.key_step, entry.last_key) if slot == SEVERAL_SLOTS else {slot: command}
            )
            parts_of.append(parts)
            for slot, part in parts.items():
                if select is not None and selected.get(slot) != select[1]:
                    selected[slot] = select[1]
                    queues.setdefault(slot, []).append(select)
                queues.setdefault(slot, []).append((entry, part))
        requests = {slot: self._request(argv, slot, each, sources) for slot, each in queues.items()}
        yield [request for slot, request in requests.items() if slot != NO_KEYS]
        if NO_KEYS in requests:  # PUBLISH must not overtake the writes that it announces.
            yield [requests[NO_KEYS]]
        if unknown := [each.reply for each in requests.values() if may_have_applied(each.reply)]:
            return unknown[0]
        has_written = any(each.writes and not is_error(each.reply) for each in requests.values())
        replies = {slot: _elements(each.reply, queues[slot], has_written) for slot, each in requests.items()}
        return to_array(
            [
                merge(entry, command, list(parts.values()), [next(replies[slot]) for slot in parts])
                if parts
                else to_pieces(OK)
                for (entry, command), parts in zip(queue, parts_of, strict=True)
            ]
        )


def _elements(reply: Pieces, queue: Queue, has_written: bool) -> Iterator[Pieces]:
    """Yields the replies to the commands other than SELECT. `has_written` is about the whole transaction."""
    if has_written and is_error(reply) and invites_resend(b"".join(reply)[1:]):
        reply = reply_in_part(reply)
    elements = [reply] * len(queue) if is_error(reply) else split_array(reply)
    return (each for each, (entry, _) in zip(elements, queue, strict=True) if entry.name != "select")
