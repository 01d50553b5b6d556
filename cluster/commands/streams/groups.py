"""XGROUP and XACK: manage consumer groups and consumers, and acknowledge entries.

Source: https://redis.io/docs/latest/commands/?group=stream
"""

from __future__ import annotations

from starling.cluster.commands.helptext import help_of, wrong_subcommand
from starling.cluster.commands.streams.arguments import (
    GroupRef,
    equals_token,
    loose_id,
    stream_id,
    stream_ids,
)
from starling.cluster.commands.streams.idempotency import RESERVED_GROUP, apply_record
from starling.cluster.commands.tokens import int64, is_option
from starling.cluster.server.context import Context
from starling.cluster.session.session import Kind
from starling.cluster.spec.command import command, container
from starling.cluster.spec.errors import CommandError, c_string
from starling.cluster.store.values.integers import integer_text
from starling.cluster.store.values.stream import Stream
from starling.cluster.store.values.stream_groups import Group
from starling.cluster.store.values.stream_pending import Consumer
from starling.protocol.resp.types import OK, Reply
from starling.protocol.stream_id import format_id

_NO_STREAM = (
    "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the"
    " MKSTREAM option to create an empty stream automatically."
)
_CREATE_OPTIONS_MAX = 3

_HISTORY = (("7.0.0", "Accepts ENTRIESREAD."),)
_ENTRIES_READ = "entries_read=[ENTRIESREAD entries_read:integer]"
_ID = "id={id | new_id='$'}"

container("XGROUP", "Manages consumer groups", group="stream", since="5.0.0")


@command("XGROUP CREATE", f"key groupname {_ID} [MKSTREAM] {_ENTRIES_READ}", group="stream", since="5.0.0",
         flags="WRITE DENYOOM", keys="RW INSERT", history=_HISTORY)  # fmt: skip
def create(ctx: Context, key: bytes, name: bytes, last: bytes, *args: bytes) -> Reply:
    """Creates a consumer group that starts reading after the given ID."""
    return _create(ctx, key, name, last, args)


def _create(ctx: Context, key: bytes, name: bytes, last: bytes, args: tuple[bytes, ...]) -> Reply:
    makes_stream, entries_read = _options(ctx, args, takes_mkstream=True)
    stream = ctx.db.typed_for_write(key, Stream)
    if stream is None and not makes_stream:
        raise CommandError(_NO_STREAM)
    if len(args) > _CREATE_OPTIONS_MAX:
        raise wrong_subcommand(ctx)
    if not equals_token(last, b"$"):
        id_ = stream_id(last)
    else:
        id_ = 0 if stream is None else stream.last_id
    if stream is None:
        stream = Stream()
        ctx.db.put(key, stream)
        ctx.changed(key, b"xgroup-create")
    elif name in stream.groups:
        raise CommandError("BUSYGROUP Consumer Group name already exists")
    else:
        ctx.metadata_changed(key, b"xgroup-create")
    stream.groups[name] = Group(id_, _capped(ctx, stream, entries_read))
    return OK


@command("XGROUP SETID", f"key groupname {_ID} {_ENTRIES_READ}", group="stream", since="5.0.0", flags="WRITE",
         keys="RW UPDATE", history=_HISTORY)  # fmt: skip
def set_id(ctx: Context, key: bytes, name: bytes, last: bytes, *args: bytes) -> Reply:
    """Sets a consumer group's last delivered ID."""
    return _set_id(ctx, key, name, last, args)


def _set_id(ctx: Context, key: bytes, name: bytes, last: bytes, args: tuple[bytes, ...]) -> Reply:
    _, entries_read = _options(ctx, args, takes_mkstream=False)
    stream = _stream(ctx, key)
    group = group_in(stream, key, name)
    if len(args) not in (0, 2):
        raise wrong_subcommand(ctx)
    group.last_id = stream.last_id if equals_token(last, b"$") else loose_id(last)
    group.entries_read = _capped(ctx, stream, entries_read)
    ctx.metadata_changed(key, b"xgroup-setid")
    return OK


@command("XGROUP DESTROY", "key groupname", group="stream", since="5.0.0", flags="WRITE", keys="RW DELETE",
         complexity="O(N) for N pending entries of the group")  # fmt: skip
def destroy(ctx: Context, key: bytes, name: bytes) -> Reply:
    """Deletes a consumer group."""
    return _destroy(ctx, key, name)


def _destroy(ctx: Context, key: bytes, name: bytes) -> Reply:
    stream = _stream(ctx, key)
    if stream.groups.pop(name, None) is None:
        return 0
    stream.wakeups += 1
    ctx.metadata_changed(key, b"xgroup-destroy")
    ctx.server.waiters.touch((ctx.db.index, key))
    return 1


@command("XGROUP CREATECONSUMER", "key groupname consumername", group="stream", since="6.2.0",
         flags="WRITE DENYOOM", keys="RW INSERT")  # fmt: skip
def create_consumer(ctx: Context, key: bytes, name: bytes, consumer: bytes) -> Reply:
    """Adds a consumer to a group."""
    return _create_consumer(ctx, key, name, consumer)


def _create_consumer(ctx: Context, key: bytes, name: bytes, consumer: bytes) -> Reply:
    group = group_in(_stream(ctx, key), key, name)
    if consumer in group.consumers:
        return 0
    add_consumer(ctx, key, group, consumer)
    return 1


@command("XGROUP DELCONSUMER", "key groupname consumername", group="stream", since="5.0.0", flags="WRITE",
         keys="RW DELETE")  # fmt: skip
def delete_consumer(ctx: Context, key: bytes, name: bytes, consumer: bytes) -> Reply:
    """Deletes a consumer from a group and returns how many pending entries it had."""
    return _delete_consumer(ctx, key, name, consumer)


def _delete_consumer(ctx: Context, key: bytes, name: bytes, consumer: bytes) -> Reply:
    group = group_in(_stream(ctx, key), key, name)
    if consumer not in group.consumers:
        return 0
    pending = group.remove_consumer(consumer)
    ctx.metadata_changed(key, b"xgroup-delconsumer")
    return pending


@command("XGROUP HELP", group="stream", since="5.0.0", flags="LOADING STALE")
def help_(_ctx: Context) -> Reply:
    """Lists the XGROUP subcommands."""
    return help_of("XGROUP")


@command("XACK", "key group id+", group="stream", since="5.0.0", flags="WRITE FAST", keys="RW UPDATE",
         complexity="O(log N) for each id")  # fmt: skip
def xack(ctx: Context, key: bytes, name: bytes, *ids: bytes) -> Reply:
    """Acknowledges pending entries and returns how many were pending."""
    return _acknowledge(ctx, key, name, ids)


def _acknowledge(ctx: Context, key: bytes, name: bytes, ids: tuple[bytes, ...]) -> Reply:
    stream = ctx.db.typed(key, Stream)
    group = None if stream is None else stream.groups.get(name)
    if stream is not None and name == RESERVED_GROUP and ctx.session.kind is Kind.PRIMARY:
        apply_record(ctx, stream, ids)
    if group is None:
        return 0
    acknowledged = 0
    for id_ in stream_ids(ids):
        acknowledged += group.acknowledge(id_)
    ctx.server.dirty += acknowledged
    return acknowledged


def add_consumer(ctx: Context, key: bytes, group: Group, name: bytes) -> Consumer:
    """Creates a new consumer and fires the keyspace event."""
    ctx.metadata_changed(key, b"xgroup-createconsumer")
    return group.add_consumer(name, ctx.clock.now_ms)


def seen_consumer(ctx: Context, ref: GroupRef, name: bytes, propagated: list[list[bytes]]) -> Consumer:
    """Returns the consumer that is trying to read or claim entries, and updates its seen time. A new one is
    created even if it will get nothing, and the command that replicates it is added to `propagated`.
    """
    found = ref.group.consumers.get(name)
    if found is None:
        propagated.append([b"XGROUP", b"CREATECONSUMER", ref.key, ref.name, name])
        return add_consumer(ctx, ref.key, ref.group, name)
    found.seen_ms = ctx.clock.now_ms
    return found


def claim_command(ref: GroupRef, id_: int) -> list[bytes]:
    """Builds the XCLAIM that replicates a pending entry: its owner, delivery time and the group's last ID.

    JUSTID saves the replica from reading the entry. FORCE makes the entry pending even if it was not.
    """
    pending = ref.group.pending.get(id_)
    assert pending is not None
    when, count = integer_text(pending.delivered_ms), integer_text(pending.deliveries)
    return [
        b"XCLAIM", ref.key, ref.name, pending.consumer.name, b"0", format_id(id_), b"TIME", when,
        b"RETRYCOUNT", count, b"FORCE", b"JUSTID", b"LASTID", format_id(ref.group.last_id),
    ]  # fmt: skip


def set_id_command(ref: GroupRef) -> list[bytes]:
    """Builds the XGROUP SETID that replicates a group's last delivered ID and read counter."""
    read = ref.group.entries_read
    last = format_id(ref.group.last_id)
    count = b"%d" % (-1 if read is None or read < 0 else read)  # A counter that overflowed is not accepted.
    return [b"XGROUP", b"SETID", ref.key, ref.name, last, b"ENTRIESREAD", count]


def _options(ctx: Context, args: tuple[bytes, ...], takes_mkstream: bool) -> tuple[bool, int | None]:
    """Parses the options of XGROUP CREATE or SETID into (whether MKSTREAM was given, ENTRIESREAD or None).
    Raises CommandError if they are invalid.
    """
    makes_stream, entries_read = False, -1
    pos = 0
    while pos < len(args):
        if takes_mkstream and is_option(args[pos], b"mkstream"):
            makes_stream = True
        elif pos + 1 < len(args) and is_option(args[pos], b"entriesread"):
            pos += 1
            entries_read = int64(args[pos])
            if entries_read < -1:
                raise CommandError("ERR value for ENTRIESREAD must be positive or -1")
        else:
            raise wrong_subcommand(ctx)
        pos += 1
    return makes_stream, None if entries_read == -1 else entries_read


def _capped(ctx: Context, stream: Stream, entries_read: int | None) -> int | None:
    """Limits a client's ENTRIESREAD to the number of entries ever added, as Redis 8.8 does.

    Replicas get the result, because older Redis versions would not limit it. A primary's number is kept.
    """
    if entries_read is None or entries_read <= stream.entries_added or ctx.session.kind is Kind.PRIMARY:
        return entries_read
    argv = list(ctx.argv)
    for pos in range(5, len(argv) - 1):
        if is_option(argv[pos], b"entriesread"):
            argv[pos + 1] = b"%d" % stream.entries_added
    ctx.propagate_as(argv)
    return stream.entries_added


def _stream(ctx: Context, key: bytes) -> Stream:
    stream = ctx.db.typed_for_write(key, Stream)
    if stream is None:
        raise CommandError(_NO_STREAM)
    return stream


def group_in(stream: Stream, key: bytes, name: bytes) -> Group:
    """Returns a group of a stream that exists. Raises a NOGROUP error if there is no such group."""
    group = stream.groups.get(name)
    if group is None:
        raise CommandError(
            b"NOGROUP No such consumer group '%b' for key name '%b'" % (c_string(name), c_string(key))
        )
    return group
