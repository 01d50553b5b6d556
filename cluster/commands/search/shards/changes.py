"""Makes a change of the definitions on the first shard, and replies once every shard has it."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Final

from starling.cluster.commands.querying.slices import Calls
from starling.cluster.commands.search.access import check_access
from starling.cluster.commands.search.deletion import delete_in_steps
from starling.cluster.commands.search.shards.fan_out import FanOut, fan_out
from starling.cluster.commands.search.shards.share import Share, share_of
from starling.cluster.server.context import Context
from starling.cluster.server.index_definitions import is_first_shard, new_change_id, stamp_change
from starling.cluster.session.session import Kind
from starling.cluster.session.waiters import Waiter
from starling.cluster.spec.errors import CommandError
from starling.cluster.spec.uncertain import Uncertain, invites_resend
from starling.protocol.resp.types import OK, Reply
from starling.protocol.search_definitions import Definitions

_FIRST_SLOT: Final = 1 << 0
_CHECK, _DELETE, _APPLY = b"check", b"delete", b"apply"


def change_everywhere(ctx: Context, apply: Callable[[], Reply], *, deletes: bool = False) -> Reply:
    """`apply` makes the change on this node. With `deletes`, the index's documents are deleted first."""
    server = ctx.server
    if ctx.client.kind is Kind.PRIMARY:
        if server.loading or server.replication.primary is not None:
            return apply()
        if not is_first_shard(server):
            raise CommandError("ERR An import must change the indexes on the owner of slot 0")
        return _apply(ctx, apply, new_change_id(server))
    share = share_of(ctx)
    if share is None:
        change_id = new_change_id(server)
        reply = fan_out(ctx, partial(_change, change_id, deletes), 0 if deletes else None)
        if isinstance(waiter := ctx.session.waiting, Waiter):
            waiter.timeout_reply = partial(Uncertain.UNCONFIRMED_CHANGE.error, b"The client was unblocked")
        return reply
    if not share.slots or (share.question.task and share.definitions.version < share.question.version):
        return share.reply()
    try:
        return _answer(ctx, share, apply, deletes)
    except CommandError as error:
        return share.reply(error=error.reply)


def _change(change_id: bytes, deletes: bool, shards: FanOut) -> Calls[Reply]:
    """The first shard's config epoch shows whether another node has had slot 0 between two steps."""
    has_begun = is_made = False
    target = b""
    try:
        epoch = yield from _first_epoch(shards)
        while True:
            yield from shards.spread(_CHECK)
            has_begun = True
            if deletes:
                target = target or _fingerprint(shards.definitions, shards.resolve_alias())
                yield from shards.spread(b" ".join((_DELETE, target)))
            (part,) = yield from shards.spread(b" ".join((_APPLY, target, epoch, change_id)), _FIRST_SLOT)
            made, is_made = shards.definitions.stamp, True
            yield from shards.spread()
            epoch = yield from _first_epoch(shards)
            stamp = shards.definitions.stamp
            if part.chunks and (stamp.term == made.term or change_id in stamp.change_ids):
                return OK
            is_made = False
    except CommandError as error:
        if is_made or (has_begun and invites_resend(error.reply)):
            raise CommandError(Uncertain.UNCONFIRMED_CHANGE.error(error.reply)) from None
        raise


def _fingerprint(definitions: Definitions, name: bytes) -> bytes:
    return Definitions(definitions.of_index(name)[:1]).version


def _check_target(ctx: Context, target: bytes) -> None:
    """DD must not delete the documents of a later index with the same name."""
    if target and target != _fingerprint(ctx.server.search.definitions(), ctx.argv[1]):
        raise CommandError("Unknown Index name")


def _first_epoch(shards: FanOut) -> Calls[bytes]:
    (part,) = yield from shards.spread(slots=_FIRST_SLOT)
    return part.chunks[0]


def _answer(ctx: Context, share: Share, apply: Callable[[], Reply], deletes: bool) -> Reply:
    server = ctx.server
    assert server.core is not None
    index, epoch = server.search.find(ctx.argv[1]), b"%d" % server.core.me.config_epoch
    task, *args = share.question.task.split(b" ")
    if task == _APPLY:
        if args[1] != epoch:
            return share.reply()
        if args[2] not in server.search.stamp.change_ids:
            _check_target(ctx, args[0])
            _apply(ctx, apply, args[2])
            share.definitions = server.search.definitions()
    elif task and index is not None:
        check_access(ctx, index.schema, deletes=deletes)
        if task == _DELETE:
            _check_target(ctx, args[0])
            return delete_in_steps(ctx, index, list, partial(_deleted, share))
    return share.reply([epoch])


def _deleted(share: Share) -> Reply:
    share.narrow()
    return share.reply()


def _apply(ctx: Context, apply: Callable[[], Reply], change_id: bytes) -> Reply:
    dirty, reply = ctx.server.dirty, apply()
    if ctx.server.dirty != dirty:
        ctx.propagate_as(stamp_change(ctx.server, change_id))
    return reply
