"""Writes and compares a large value in pieces, each far below the smallest proto-max-bulk-len.

The value is built under a temporary name in its slot and then renamed, so that neither a client nor the next
run sees half of it. The name depends only on the key, so a later run removes what an interrupted one left.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace as changed
from itertools import chain, count, islice
from typing import Any, NamedTuple

from starling.protocol.keyslot import key_slot
from starling.protocol.rdb import producers
from starling.protocol.rdb.encode import dump_payload
from starling.protocol.rdb.errors import quote_key
from starling.protocol.rdb.records import (
    HashRecord,
    ListRecord,
    Record,
    SetRecord,
    SortedSetRecord,
    StreamRecord,
)
from starling.protocol.stream_id import format_id
from starling.protocol.value_types import DeclaredValue, OwnFormat
from starling.tools.lib.bulk.writing import values
from starling.tools.lib.bulk.writing.router import Request, Sender
from starling.tools.lib.bulk.writing.target import Target
from starling.tools.lib.client.connection import ServerError, as_dict
from starling.tools.lib.client.refusals import Refusal, ignoring
from starling.tools.lib.errors import AdminError

LARGE_BYTES = 512 << 10
"""Heavier values are sent in pieces. It is half of the smallest proto-max-bulk-len."""
_ELEMENTS_PER_REQUEST = 1000
_BYTES_PER_REQUEST = 256 << 10
_ATTEMPTS = 5
_TEMPORARY = b":starling-restore:"
_ENTRIES_ADDED_MAX = (1 << 63) - 1
_TYPES = {bytes: b"string", ListRecord: b"list", SetRecord: b"set", HashRecord: b"hash"}
_TYPES |= {SortedSetRecord: b"zset", StreamRecord: b"stream"}
_LENGTH_COMMANDS = {bytes: b"STRLEN", ListRecord: b"LLEN", SetRecord: b"SCARD", HashRecord: b"HLEN"}
_LENGTH_COMMANDS |= {SortedSetRecord: b"ZCARD", StreamRecord: b"XLEN"}
_PIECE_COMMANDS = {
    bytes: "APPEND GETRANGE",
    ListRecord: "RPUSH LRANGE",
    SetRecord: "SADD SMISMEMBER",
    HashRecord: "HSET HMGET",
    SortedSetRecord: "ZADD ZMSCORE",
    StreamRecord: "RESTORE XADD XSETID XRANGE XINFO",
}


class LargeValue(NamedTuple):
    """A key whose value is handled in pieces. Each call of `pieces` starts at the beginning."""

    database: int
    key: bytes
    expire_ms: int
    pieces: Callable[[], Iterator[Record]]
    usage: Request
    """RESTORE's option for the LFU counter or idle time, if any."""


def piece_commands(piece: Record) -> list[str]:
    """Returns the commands that write and compare a large value of this type, except its final rename."""
    own = _own_format(piece)
    names = own.piece_commands if own else _PIECE_COMMANDS[type(piece)]
    return [*names.split(), _length_command(piece).decode(), "UNLINK", "EXISTS", "TYPE", "PEXPIRETIME"]


def _own_format(record: Record) -> OwnFormat | None:
    return record.value_type().own_format if isinstance(record, DeclaredValue) else None


def _length_command(piece: Record) -> bytes:
    return own.count_command.encode() if (own := _own_format(piece)) else _LENGTH_COMMANDS[type(piece)]


def temporary_name(key: bytes) -> bytes:
    """Returns a name in the key's slot. It starts with the key, so that ACL key patterns cover it."""
    slot = key_slot(key)
    return next(name for n in count() if key_slot(name := b"%b%b%d" % (key, _TEMPORARY, n)) == slot)


def is_temporary(key: bytes) -> bool:
    return _TEMPORARY in key


def needs_pieces(record: Record, weight: int) -> bool:
    """Whether a value is written with several commands. The tools send a module's value with RESTORE."""
    return weight > LARGE_BYTES and (not isinstance(record, DeclaredValue) or bool(_own_format(record)))


def stream_frame(stream: StreamRecord, target: Target) -> bytes:
    """Returns the RESTORE payload of a stream with its consumer groups but without entries."""
    hidden = [node for node in islice(stream.nodes, 1) if producers.from_node(node)]
    frame = changed(stream, nodes=hidden, length=0, last_id=0, first_id=0, max_deleted_id=0)
    return dump_payload(frame, compress=False, version=target.rdb_version)


class LargeTransfer:
    """Writes one large value to the target, or compares it with the target's."""

    def __init__(self, router: Sender, target: Target, value: LargeValue) -> None:
        self._router = router
        self._target = target
        self._value = value
        self._slot = key_slot(value.key)

    def _run(self, *requests: Request) -> list[Any]:
        return self._router.run(self._value.database, self._slot, requests)

    def exists(self) -> bool:
        return bool(self._run((b"EXISTS", self._value.key))[0])

    def write(self, *, replace: bool) -> None:
        """Creates the key. Without `replace`, it leaves an existing key alone."""
        key, name = self._value.key, temporary_name(self._value.key)
        for _ in range(_ATTEMPTS):
            self._run((b"UNLINK", name))
            if not replace and self.exists():
                return
            retries = self._router.retries
            try:
                self._build(name)
                # A repeated request may have added its elements twice, and a failover may have lost some.
                if self._router.retries == retries or self._holds(name):
                    self._rename(name, replace=replace)
                    return
            except ServerError:
                if self._router.retries == retries:
                    self._run((b"UNLINK", name))
                    raise
        raise AdminError(f"the cluster kept changing while the large key {quote_key(key)} was written")

    def _build(self, name: bytes) -> None:
        position, frame = 0, None
        usage = self._value.usage
        for piece in self._value.pieces():
            if isinstance(piece, HashRecord) and piece.expiries:
                piece = values.without_expired_fields(piece, self._target.now_ms())
            if isinstance(piece, StreamRecord) and frame is None:
                frame = piece
                self._run((b"RESTORE", name, 0, stream_frame(piece, self._target), b"REPLACE", *usage))
            elif usage and not position and (split := _split_seed(piece)):
                # Only RESTORE sets the usage, so it creates the key, and the rest is added without a touch.
                payload = dump_payload(split[0], compress=False, version=self._target.rdb_version)
                if len(payload) + len(name) + _BYTES_PER_REQUEST < self._target.request_limit.size_bytes:
                    self._run((b"RESTORE", name, 0, payload, b"REPLACE", *usage))
                    position, piece = _length(split[0]), split[1]
            for requests in _appends(name, piece, position):
                self._run(*requests)
            position += _length(piece)
        if frame is not None:
            # A file can hold counters that XSETID refuses.
            added = min(max(frame.entries_added, frame.length), _ENTRIES_ADDED_MAX)
            deleted_id = min(frame.max_deleted_id, frame.last_id)
            counters = (b"ENTRIESADDED", added, b"MAXDELETEDID", format_id(deleted_id))
            self._run((b"XSETID", name, format_id(frame.last_id), *counters))

    def _rename(self, name: bytes, *, replace: bool) -> None:
        if self._value.expire_ms:
            self._run((b"PEXPIREAT", name, self._value.expire_ms))
        # The value may have expired or been renamed by a repeated request. Verification finds any other loss.
        with ignoring(Refusal.NO_SUCH_KEY):
            self._run((b"RENAME" if replace else b"RENAMENX", name, self._value.key))
        self._run((b"UNLINK", name))  # RENAMENX leaves it behind if a client has just created the key.

    def matches(self) -> bool:
        """Whether the target has the key with the same value and expiry, or the key has expired in time."""
        key, expire_ms = self._value.key, self._value.expire_ms
        (found_ms,) = self._run((b"PEXPIRETIME", key))
        if found_ms != values.MISSING and not values.same_expiry(expire_ms, found_ms):
            return False
        if self._holds(key):
            return True
        return values.may_have_expired(expire_ms, self._target.now_ms()) and not self.exists()

    def _holds(self, name: bytes) -> bool:
        pieces = self._value.pieces()
        first = next(pieces)
        kind, length = self._run((b"TYPE", name))[0], 0
        if kind == (first.value_type().name if isinstance(first, DeclaredValue) else _TYPES[type(first)]):
            (length,) = self._run((_length_command(first), name))
        elif kind != b"none" or not isinstance(first, HashRecord):
            return False
        most = least = 0
        for piece in chain([first], pieces):
            if not self._has_piece(name, piece, most):
                return False
            most += _length(piece)
            is_hash = isinstance(piece, HashRecord)
            least += len(self._lasting(piece)) if is_hash else _length(piece)
        return least <= length <= most and (
            not isinstance(first, StreamRecord) or self._has_groups(name, first)
        )

    def _lasting(self, piece: Record) -> list[tuple[bytes, bytes]]:
        assert isinstance(piece, HashRecord)
        return [*values.lasting_fields(piece, self._target.now_ms()).items()]

    def _has_piece(self, name: bytes, piece: Record, position: int) -> bool:
        if isinstance(piece, HashRecord):
            return all(
                self._has_fields(name, piece, some) for some in slices(self._lasting(piece), _pair_bytes)
            )
        for request, expected in _lookups(name, piece, position):
            (found,) = self._run(request)
            if isinstance(piece, SortedSetRecord):
                found = [score and float(score) for score in found]
            if found != expected:
                return False
        return True

    def _has_fields(self, name: bytes, piece: HashRecord, pairs: Sequence[tuple[bytes, bytes]]) -> bool:
        fields = [field for field, _ in pairs]
        if self._run((b"HMGET", name, *fields))[0] != [value for _, value in pairs]:
            return False
        if not (expiries := piece.expiries):
            return True
        (times,) = self._run((b"HPEXPIRETIME", name, b"FIELDS", len(fields), *fields))
        return all(values.same_expiry(expiries.get(f, 0), at) for f, at in zip(fields, times, strict=True))

    def _has_groups(self, name: bytes, stream: StreamRecord) -> bool:
        summary, groups = self._run((b"XINFO", b"STREAM", name), (b"XINFO", b"GROUPS", name))
        found = {
            (group[b"name"], group[b"last-delivered-id"], group[b"pending"]) for group in map(as_dict, groups)
        }
        wanted = {(group.name, format_id(group.last_id), len(group.pending)) for group in stream.groups}
        return found == wanted and as_dict(summary)[b"last-generated-id"] == format_id(stream.last_id)


def _split_seed(piece: Record) -> tuple[Record, Record] | None:
    """Returns the least value that starts the piece, and what to add to that, which may overwrite it."""
    match piece:
        case bytes() if piece:
            return piece[:1], piece[1:]
        case ListRecord(items) if items:
            first, *rest = items
            return ListRecord([first]), ListRecord(rest)
        case SetRecord(members) if members:
            return SetRecord(members[:1]), piece
        case SortedSetRecord(scored) if scored:
            return SortedSetRecord(scored[:1]), piece
        case HashRecord(fields) if fields:
            return HashRecord({next(iter(fields)): b""}), piece
        case DeclaredValue() if own := _own_format(piece):
            return own.first(piece), piece
    return None


def _length(piece: Record) -> int:
    match piece:
        case bytes():
            return len(piece)
        case ListRecord(items) | SetRecord(items) | SortedSetRecord(items) | HashRecord(items):
            return len(items)
        case StreamRecord():
            return sum(node.live_count for node in piece.nodes)
    own = _own_format(piece)
    assert own is not None, "a module's value has no pieces"
    return own.count(piece)


def _pair_bytes(pair: tuple[bytes, bytes]) -> int:
    return len(pair[0]) + len(pair[1])


def slices[T](items: Iterable[T], size: Callable[[T], int]) -> Iterator[list[T]]:
    """Splits the items into lists that each suit one request."""
    some: list[T] = []
    total = 0
    for item in items:
        item_bytes = size(item)
        if some and (total + item_bytes > _BYTES_PER_REQUEST or len(some) == _ELEMENTS_PER_REQUEST):
            yield some
            some, total = [], 0
        some.append(item)
        total += item_bytes
    if some:
        yield some


def _appends(name: bytes, piece: Record, position: int) -> Iterator[list[Request]]:
    """Yields the pipelines that add a piece to a value that has `position` elements or bytes so far."""
    match piece:
        case b"" if not position:
            yield [(b"SET", name, b"")]
        case bytes():
            for at in range(0, len(piece), _BYTES_PER_REQUEST):
                yield [(b"APPEND", name, piece[at : at + _BYTES_PER_REQUEST])]
        case ListRecord(items) | SetRecord(items):
            for some in slices(items, len):
                yield [(b"RPUSH" if isinstance(piece, ListRecord) else b"SADD", name, *some)]
        case SortedSetRecord(members):
            for scored in slices(members, lambda pair: len(pair[0])):
                yield [(b"ZADD", name, *(arg for member, score in scored for arg in (repr(score), member)))]
        case HashRecord(fields, _, expiries):
            for pairs in slices(fields.items(), _pair_bytes):
                timed = (
                    [(field, expiries[field]) for field, _ in pairs if field in expiries] if expiries else []
                )
                yield [
                    (b"HSET", name, *chain.from_iterable(pairs)),
                    *((b"HPEXPIREAT", name, at_ms, b"FIELDS", 1, field) for field, at_ms in timed),
                ]
        case StreamRecord():
            for node in piece.nodes:
                yield [(b"XADD", name, format_id(id_), *items) for id_, items in node.entries()]
        case DeclaredValue() if commands := piece.value_type().commands:
            for request in commands(piece, name):
                yield [tuple(request)]


def _lookups(name: bytes, piece: Record, position: int) -> Iterator[tuple[Request, object]]:
    """Yields the requests that read a piece back, each with its expected reply."""
    match piece:
        case bytes():
            for at in range(0, len(piece), _BYTES_PER_REQUEST):
                text = piece[at : at + _BYTES_PER_REQUEST]
                yield (b"GETRANGE", name, position + at, position + at + len(text) - 1), text
        case ListRecord(items):
            for some in slices(items, len):
                yield (b"LRANGE", name, position, position + len(some) - 1), some
                position += len(some)
        case SetRecord(items):
            for some in slices(items, len):
                yield (b"SMISMEMBER", name, *some), [1] * len(some)
        case SortedSetRecord(members):
            for scored in slices(members, lambda pair: len(pair[0])):
                yield (b"ZMSCORE", name, *(member for member, _ in scored)), [score for _, score in scored]
        case StreamRecord():
            for node in piece.nodes:
                if entries := [[format_id(id_), [*items]] for id_, items in node.entries()]:
                    yield (b"XRANGE", name, format_id(node.first_id), b"+", b"COUNT", len(entries)), entries
        case DeclaredValue() if own := _own_format(piece):
            yield from ((tuple(request), reply) for request, reply in own.lookups(piece, name))
