"""XNACK: consumers give back what they could not deal with, and others may claim it at once.

Source: https://redis.io/docs/latest/commands/xnack/
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from starling.cluster.commands.arguments import integer
from starling.cluster.commands.streams.arguments import counted_ids, group_of, stream_id
from starling.cluster.commands.streams.groups import claim_command
from starling.cluster.server.context import Context
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import CommandError, c_string
from starling.cluster.store.values.stream import Stream
from starling.cluster.store.values.string import INT64_MAX
from starling.protocol.resp.types import Reply

_MODES: Final = (b"silent", b"fail", b"fatal")
_NO_MODE: Final = "ERR mode must be SILENT, FAIL, or FATAL"
_NO_IDS: Final = "ERR syntax error, expected IDS keyword"
_NOT_POSITIVE: Final = "ERR numids must be a positive integer"
_TOO_FEW: Final = "ERR number of IDs doesn't match numids"


@command("XNACK", "key group mode={SILENT | FAIL | FATAL} ids=IDS{numids:integer id+}"
         " [RETRYCOUNT count:integer] [FORCE]", group="stream", since="8.8.0", flags="WRITE FAST",
         keys="RW UPDATE", complexity="O(log N) for each id")  # fmt: skip
def xnack(ctx: Context, key: bytes, name: bytes, mode: bytes, *words: bytes) -> Reply:
    """Gives back pending entries, for any consumer to claim; the reply is how many."""
    named = group_of(ctx.db.typed(key, Stream), key, name)
    release = _release(mode, words)
    group, propagated = named.group, []
    for text, id_ in release.ids:
        pending = group.pending.get(id_)
        is_there = named.stream.entry(id_) is not None
        if pending is None:
            if not release.force or not is_there:
                continue
            pending = group.deliver(id_, group.unowned, 0)
            pending.deliveries = 0
        group.assign(id_, pending, group.unowned, 0)
        pending.deliveries = release.deliveries(pending.deliveries)
        propagated.append(claim_command(named, text, pending))
        if not is_there:
            # Nobody can be given it any more, and a claim would remove it. So do replicas.
            group.acknowledge(id_)
    if propagated:
        ctx.server.dirty += len(propagated)
        ctx.server.waiters.touch((ctx.db.index, key))
    ctx.propagate_instead(propagated)
    return len(propagated)


@dataclass(slots=True)
class _Release:
    """What XNACK is asked for; `count` is None where the mode decides on the number of deliveries."""

    mode: bytes
    ids: list[tuple[bytes, int]]
    count: int | None = None
    force: bool = False

    def deliveries(self, before: int) -> int:
        """How often an entry counts as delivered from now on."""
        if self.count is not None:
            return self.count
        return {b"silent": max(0, before - 1), b"fail": before, b"fatal": INT64_MAX}[self.mode]


def _release(mode: bytes, words: tuple[bytes, ...]) -> _Release:
    """Raises CommandError."""
    found = _Release(mode.lower(), [])
    if found.mode not in _MODES:
        raise CommandError(_NO_MODE)
    texts: tuple[bytes, ...] = ()
    at = 0
    while at < len(words):
        word, has_more = words[at].lower(), at + 1 < len(words)
        if word == b"ids" and has_more:
            texts, at = counted_ids(words, at + 1, _NOT_POSITIVE, _TOO_FEW)
            continue
        if word == b"force":
            found.force = True
        elif word == b"retrycount" and has_more:
            at += 1
            found.count = integer(words[at])
            if found.count < 0:
                raise CommandError("ERR Invalid RETRYCOUNT value, must be >= 0")
        else:
            raise CommandError(b"ERR Unrecognized XNACK option '%b'" % c_string(words[at]))
        at += 1
    if not texts:
        raise CommandError(_NO_IDS)
    found.ids = [(text, stream_id(text)) for text in texts]
    return found
