"""WAIT and WAITAOF, which cover all of a client's writes but ask only the shards that could fall short."""

from __future__ import annotations

from typing import Final

from starling.cluster.node.standalone.routing.broadcast import on_any_primary
from starling.cluster.node.standalone.routing.node_stream import LOST, NodeStream
from starling.cluster.node.standalone.routing.pipeline import Pipeline
from starling.cluster.node.standalone.routing.request import Procedure, decode, for_node, is_error, to_pieces
from starling.cluster.node.standalone.routing.survey import Survey

_COLUMNS: Final = {"wait": slice(0, 1), "waitaof": slice(1, 3)}
"""Where each command's counts are in NodeStream.confirmed."""
_NO_LONGER_PRIMARY: Final = (
    LOST,
    b"UNBLOCKED force",
    b"ERR WAIT cannot be used with replica",
    b"ERR WAITAOF cannot be used with replica",
)
Counts = tuple[int, ...]


class Waits:
    """Returns the lowest counts among the nodes that a client has written to.

    A node that is lost or no longer a primary keeps the counts that it had confirmed, until a reply has shown
    that they fall short. Later replies cover the other nodes only.
    """

    def __init__(self, survey: Survey, pipeline: Pipeline) -> None:
        self._survey = survey
        self._pipeline = pipeline
        self._lost: dict[str, Counts] = {}
        """The lowest counts of those nodes, by command."""
        self._asked: list[NodeStream] = []

    def run(self, name: str, argv: list[bytes]) -> Procedure:
        columns = _COLUMNS[name]
        # The node that is asked reports an invalid number.
        wanted = tuple(int(each[:20]) if each.isdigit() else 0 for each in argv[1:-1])
        written = self._written()
        asked = [each for each in written if not _suffice(each.confirmed[columns], wanted)]
        # Without new writes, the command reports the present state of the latest ones, as on one server.
        asked = self._asked = asked or [each for each in written if each in self._asked] or written[-1:]
        rows = [each.confirmed[columns] for each in written if each not in asked]
        parts = [for_node(each.node_id, argv) for each in asked]
        if parts:
            yield parts
        else:
            reply = yield from on_any_primary(self._survey, argv)
            if is_error(reply):
                return reply
            rows.append(_counts(decode(reply)))
        for stream, part in zip(asked, parts, strict=True):
            if not is_error(part.reply):
                rows.append(_counts(decode(part.reply)))
                confirmed = list(stream.confirmed)
                confirmed[columns] = map(max, confirmed[columns], rows[-1])
                stream.confirmed = tuple(confirmed)
            elif part.was_refused or decode(part.reply).startswith(_NO_LONGER_PRIMARY):
                self._lose(stream.confirmed)
                stream.confirmed = ()
            else:
                return part.reply
        if name in self._lost:
            rows.append(self._lost[name] if _suffice(self._lost[name], wanted) else self._lost.pop(name))
        counts = [min(column) for column in zip(*rows, strict=True)]
        return to_pieces(counts[0] if name == "wait" else [*counts])

    def _written(self) -> list[NodeStream]:
        """Returns the streams with writes whose nodes can still confirm them."""
        pipeline = self._pipeline
        pipeline.forget_closed_streams()
        while pipeline.lost_counts:
            self._lose(pipeline.lost_counts.pop())
        for stream in pipeline.streams.values():
            peer = self._survey.tunnels.core.peers.get(stream.node_id)
            if peer is None or not peer.owned:
                self._lose(stream.confirmed)
                stream.confirmed = ()
        return [stream for stream in pipeline.streams.values() if stream.confirmed]

    def _lose(self, confirmed: Counts) -> None:
        for name, columns in _COLUMNS.items():
            if counts := confirmed[columns]:
                self._lost[name] = tuple(map(min, counts, self._lost.get(name, counts)))


def _counts(reply: int | list[int]) -> Counts:
    return (reply,) if isinstance(reply, int) else tuple(reply)


def _suffice(counts: Counts, wanted: Counts) -> bool:
    return any(counts) and all(count >= each for count, each in zip(counts, wanted, strict=True))
