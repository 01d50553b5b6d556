"""DUMP, RESTORE and RESTORE-ASKING, which use Redis's serialization format."""

from __future__ import annotations

from functools import partial

from starling.cluster.commands.allocations import check_allocation
from starling.cluster.commands.expirations import expires_now
from starling.cluster.commands.keys.generic import put_new
from starling.cluster.commands.new_values import check_type
from starling.cluster.commands.overwrites import notify_overwrite, overwritten_type
from starling.cluster.commands.tokens import int64, is_option
from starling.cluster.server.context import Context
from starling.cluster.server.migration.restore_tokens import RETURNING, TOKEN_OPTION
from starling.cluster.session.session import Kind
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import SYNTAX, CommandError
from starling.cluster.store.dump import (
    has_ambiguous_element,
    has_field_expiry,
    payload_of,
    restore,
    value_needs,
)
from starling.cluster.store.footprint import SAMPLED_MEMBERS, estimated_bytes
from starling.cluster.store.frequency import is_lfu_policy
from starling.cluster.store.values.types import Value
from starling.protocol.keyslot import key_slot
from starling.protocol.rdb import codes
from starling.protocol.rdb.errors import BadFooter, CorruptPayload, UnsupportedType, quote_key
from starling.protocol.rdb.module_data import read_id, string_bytes
from starling.protocol.rdb.source import open_payload
from starling.protocol.rdb.versions import is_newer_payload
from starling.protocol.resp.types import OK, Reply
from starling.protocol.value_types import DeclaredValue, declared_type

RESTORE_SYNTAX = (
    "key ttl:integer serialized-value [REPLACE] [ABSTTL] [IDLETIME seconds:integer] [FREQ frequency:integer]"
)
RESTORE_COMPLEXITY = "O(N) where N is the number of a collection's members, O(N*log(N)) for a sorted set."
RESTORE_HISTORY = (
    ("3.0.0", "Accepts REPLACE."),
    ("5.0.0", "Accepts ABSTTL."),
    ("5.0.0", "Accepts IDLETIME and FREQ."),
)

FREQUENCY_MAX = 255
_INT64_MAX = (1 << 63) - 1
_MODULE_VALUE = bytes([codes.MODULE_2])


@command(
    "DUMP",
    "key",
    group="generic",
    since="2.6.0",
    flags="READONLY",
    keys="RO ACCESS",
    tips=("nondeterministic_output",),
    complexity="O(N) where N is the number of a collection's members.",
)
def dump_(ctx: Context, key: bytes) -> Reply:
    """Serializes a key's value for RESTORE."""
    return _dump(ctx, key)


def _dump(ctx: Context, key: bytes) -> bytes | None:
    value = ctx.db.get(key)
    if value is None:
        return None
    version = ctx.server.replication.formats.for_saving(partial(value_needs, value))
    return payload_of(value, compress=True, plain_bytes=ctx.server.plain_bytes, version=version)


@command(
    "RESTORE",
    RESTORE_SYNTAX,
    group="generic",
    since="2.6.0",
    flags="WRITE DENYOOM",
    keys="OW UPDATE",
    acl="DANGEROUS",
    complexity=RESTORE_COMPLEXITY,
    history=RESTORE_HISTORY,
)
def restore_(ctx: Context, key: bytes, ttl_text: bytes, payload: bytes, *args: bytes) -> Reply:
    """Creates a key from a DUMP payload."""
    return _restore(ctx, key, ttl_text, payload, args)


def _restore(ctx: Context, key: bytes, ttl_text: bytes, payload: bytes, args: tuple[bytes, ...]) -> Reply:
    options = _options(args)
    if not options.replace and ctx.db.lookup_for_write(key) is not None:
        raise CommandError("BUSYKEY Target key name already exists.")
    ttl_ms = int64(ttl_text)
    if ttl_ms < 0:
        raise CommandError("ERR Invalid TTL value, must be >= 0")
    value = _value(ctx, key, payload)
    if isinstance(value, DeclaredValue):
        check_type(ctx, value)
        value.set_key(key, keeps_links=False)
    base_ms = ctx.clock.now_ms if ttl_ms and not options.absolute else 0
    expire_ms = base_ms + min(ttl_ms, _INT64_MAX - base_ms)
    if expire_ms and expires_now(ctx, expire_ms):
        if ctx.db.discard(key):
            ctx.changed(key, b"del")
            ctx.count_deletions(1)
            ctx.propagate_instead([[b"DEL", key]])
        return OK
    old_type = overwritten_type(ctx, ctx.db, key)
    ctx.db.discard(key)
    put_new(ctx.db, key, value, expire_ms)
    if type(value) is not bytes and has_field_expiry(value):
        ctx.server.replication.note_field_expiry()
    elif isinstance(value, DeclaredValue):
        ctx.server.replication.note_new_value(value)
    if options.idle_s >= 0 or options.frequency >= 0:
        _set_lru_or_lfu(ctx, key, options)
    ctx.changed(key, b"restore")
    if old_type is not None:
        notify_overwrite(ctx, ctx.db, key, old_type)
    if ctx.propagates():
        sent = _for_replicas(ctx, value, payload)
        if expire_ms and not options.absolute:
            ctx.propagate_instead([[*ctx.argv[:2], b"%d" % expire_ms, sent, *args, b"ABSTTL"]])
        elif sent is not payload:
            ctx.propagate_instead([[*ctx.argv[:3], sent, *args]])
    return OK


def _for_replicas(ctx: Context, value: Value, payload: bytes) -> bytes:
    """Returns the payload, encoded again if a replica or a reader of the AOF might refuse its RDB version or
    its listpacks, or crash on them.
    """
    is_newer = is_newer_payload(payload)
    if type(value) is bytes and not is_newer:
        return payload
    formats, replicas = ctx.server.replication.formats, ctx.server.primary_side.replicas
    if not (is_newer or (formats.may_be_misread(payload, replicas) and has_ambiguous_element(value))):
        return payload
    version = formats.for_propagating(replicas, partial(value_needs, value))
    return payload_of(value, compress=True, plain_bytes=ctx.server.plain_bytes, version=version)


@command(
    "RESTORE-ASKING",
    RESTORE_SYNTAX,
    group="server",
    since="3.0.0",
    flags="WRITE DENYOOM ASKING",
    keys="OW UPDATE",
    acl="KEYSPACE DANGEROUS",
    doc_flags=("syscmd",),
    complexity=RESTORE_COMPLEXITY,
    history=RESTORE_HISTORY,
)
def restore_asking(ctx: Context, key: bytes, ttl_text: bytes, payload: bytes, *args: bytes) -> Reply:
    """Restores a key that another node sends during a slot migration."""
    if len(args) >= 2 and args[-2] == TOKEN_OPTION:
        if args[-1] != RETURNING:
            _check_restore_token(ctx, key, args[-1])
        elif _is_stale_copy(ctx, key):
            return OK  # our value is newer, so the sender may delete its copy
        args = args[:-2]
        del ctx.argv[-2:]  # strip the token, which a Redis replica would not understand
    reply = _restore(ctx, key, ttl_text, payload, args)
    ctx.server.slot_state.keys_arrived()
    ctx.server.scan_cursors.slot_moved(key_slot(key))
    return reply


def _is_stale_copy(ctx: Context, key: bytes) -> bool:
    """Returns whether to ignore a key that the importing node is sending back to this node, the slot's
    source.

    An interrupted MIGRATE may have left a copy of the key on the importing node. That copy is stale if this
    node has since deleted the key, or certainly holds a newer value.
    """
    in_doubt, name = ctx.server.slot_state.in_doubt, (ctx.db.index, key)
    is_in_doubt = name in in_doubt.by_slot.get(key_slot(key), ())
    return is_in_doubt and (ctx.db.peek(key) is None or in_doubt.may_replace(name))


def _check_restore_token(ctx: Context, key: bytes, token: bytes) -> None:
    try:
        is_current = ctx.server.slot_state.tokens.admit(key_slot(key), token.decode())
    except ValueError:
        raise CommandError(SYNTAX) from None
    if not is_current:
        raise CommandError("ERR This key migration has been superseded")


def _set_lru_or_lfu(ctx: Context, key: bytes, options: _Options) -> None:
    """Applies RESTORE's FREQ or IDLETIME option.

    A counter is kept under any policy, because imports and restores set the policy after the keys.
    """
    if options.frequency >= 0:
        ctx.db.set_frequency(key, options.frequency)
    elif not is_lfu_policy(ctx.server.options.maxmemory_policy):
        ctx.db.set_access(key, ctx.clock.monotonic_ms() - min(options.idle_s, _INT64_MAX // 1000) * 1000)


class _Options:
    """RESTORE's options. `idle_s` and `frequency` are -1 if they were not given."""

    __slots__ = ("absolute", "frequency", "idle_s", "replace")

    def __init__(self) -> None:
        self.replace = self.absolute = False
        self.idle_s = self.frequency = -1


def _options(args: tuple[bytes, ...]) -> _Options:
    options = _Options()
    at = 0
    while at < len(args):
        name = args[at]
        at += 1
        if is_option(name, b"replace"):
            options.replace = True
        elif is_option(name, b"absttl"):
            options.absolute = True
        elif is_option(name, b"idletime") and options.frequency < 0 and at < len(args):
            options.idle_s = int64(args[at])
            at += 1
            if options.idle_s < 0:
                raise CommandError("ERR Invalid IDLETIME value, must be >= 0")
        elif is_option(name, b"freq") and options.idle_s < 0 and at < len(args):
            options.frequency = int64(args[at])
            at += 1
            if not 0 <= options.frequency <= FREQUENCY_MAX:
                raise CommandError("ERR Invalid FREQ value, must be >= 0 and <= 255")
        else:
            raise CommandError(SYNTAX)
    return options


def _value(ctx: Context, key: bytes, payload: bytes) -> Value:
    # To refuse what another node already holds would stop replication, an AOF load or a slot migration.
    repairs = ctx.session.kind is Kind.PRIMARY or is_option(ctx.argv[0], b"restore-asking")
    relaxed = ctx.server.accepts_unknown_rdb
    ctx.server.statistics.validated_payloads += 1
    try:
        if payload.startswith(_MODULE_VALUE) and not repairs:
            _check_size(ctx, key, payload, relaxed)
        return restore(payload, ctx.server.options, not ctx.server.faults.skips_checksums, repairs, relaxed)
    except BadFooter:
        raise CommandError("ERR DUMP payload version or checksum are wrong") from None
    except UnsupportedType as refusal:
        raise CommandError(
            f"ERR Bad data format: key {quote_key(key)} has the unsupported type {refusal.type_name}"
        ) from None
    except CorruptPayload:
        raise CommandError("ERR Bad data format") from None


def _check_size(ctx: Context, key: bytes, payload: bytes, relaxed: bool) -> None:
    """A compressed payload can expand almost a hundredfold."""
    source = open_payload(payload, checksum=False, relaxed=relaxed)
    source.byte()
    declared = declared_type(*read_id(source))
    if declared is not None and declared.checks_size:
        size, entry = string_bytes(source), ctx.db.stored(key)
        replaced = 0 if entry is None else min(size, estimated_bytes(key, entry, SAMPLED_MEMBERS))
        check_allocation(ctx, replaced, size - replaced)
