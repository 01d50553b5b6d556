"""Writes wanted values to the live keys, but only if those still have the actual values.

A key's *guard* is the SHA-1 of its DUMP and expiry. A script checks the guards of a unit's keys and writes
them in one step, so no client sees half of it. Unlike WATCH, that can be pipelined, redirected and repeated.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from hashlib import sha1
from itertools import groupby

from starling.protocol.archiving import UNDO_RENAME, UNDO_RESTORE, UNDO_SET, UNDO_UNLINK
from starling.tools.lib.bulk.writing.large_values import (
    LARGE_BYTES,
    LargeTransfer,
    LargeValue,
    needs_pieces,
    temporary_name,
)
from starling.tools.lib.bulk.writing.passes import BATCH_KEYS
from starling.tools.lib.bulk.writing.router import Request, Router
from starling.tools.lib.bulk.writing.target import Target
from starling.tools.lib.bulk.writing.values import EXPIRY_SLACK_MS, MISSING
from starling.tools.lib.client.connection import ServerError, checked
from starling.tools.undo import notes
from starling.tools.undo.key_list import Action
from starling.tools.undo.plan import Unit
from starling.tools.undo.store import Row, expiry_and_weight
from starling.tools.undo.values import Value, are_equal
from starling.tools.undo.workspace import Workspace

COMMANDS = ("DUMP", "PEXPIRETIME", "EVAL", "SET", "RESTORE", "UNLINK", "RENAME")
_SCRIPT = (
    b"""
local selected, keys, at = ARGV[2], {}, 2
local function use(database)
    if database ~= selected then redis.call('SELECT', database) end
    selected = database
end
while at < #ARGV do
    local key, guard, write = ARGV[at + 1], ARGV[at + 2], {unpack(ARGV, at + 4, at + 3 + ARGV[at + 3])}
    use(ARGV[at])
    local old, expiry = redis.call('DUMP', key), string.format('%%.0f', redis.call('PEXPIRETIME', key))
    if redis.sha1hex((old or '') .. expiry) ~= guard then return false end
    if write[2] ~= key and redis.call('PEXPIRETIME', write[2]) == -2 then return false end
    keys[#keys + 1] = {selected, key, write, old, expiry == '-1' and 0 or expiry}
    at = at + 4 + #write
end
for count, each in ipairs(keys) do
    use(each[1])
    if count == 1 or not each[4] then redis.call('%b', each[2], count == 1 and ARGV[1] or '') end
    local reply = redis.pcall(unpack(each[3]))
    if type(reply) == 'table' and reply.err then
        for back = 1, count do
            local database, key, _, old, expiry = unpack(keys[back])
            use(database)
            redis.call('UNLINK', key)
            if old then redis.call('RESTORE', key, expiry, old, 'ABSTTL') end
        end
        return reply
    end
end
return 1
"""
    % UNDO_SET
)
"""It takes the note. Then each key has its database, name and guard, and the length and arguments of its
write. A missing key is set first, so that even its deletion is in the stream. If a write fails, the keys get
their old values back.
"""
_BATCH_BYTES = 2 << 20


def _guard(payload: bytes | None, expire_ms: int) -> bytes:
    return sha1((payload or b"") + b"%.0f" % expire_ms, usedforsecurity=False).hexdigest().encode()


_ABSENT = _guard(None, MISSING)


class LiveKeys:
    """`written` counts the keys that it has changed."""

    def __init__(self, keys: Workspace, target: Target, router: Router) -> None:
        self.written = 0
        self._keys, self._target, self._router = keys, target, router
        self._staged: list[Row] = []

    def write(self, units: Iterable[Unit], *, in_pieces: bool = True) -> int:
        """Returns the number of units that a guard has stopped, whose rows it marks as tried."""
        failures = 0
        for database, batch in _batches(units):
            rows = [row for unit in batch for row in unit]
            guards = self._guards(rows)
            ready = [unit for unit in batch if all(row.id in guards for row in unit)]
            for row in rows:
                row.is_tried = True
            try:
                requests = [self._request(unit, guards, in_pieces=in_pieces) for unit in ready]
                replies = (
                    self._router.start(database, [unit[0].slot for unit in ready], requests)()
                    if ready
                    else []
                )
            finally:
                while self._staged:
                    row = self._staged.pop()
                    self._router.run(row.database, row.slot, [(b"UNLINK", temporary_name(row.key))])
            failures += len(batch) - sum(map(self._finish, ready, replies, strict=True))
            self._keys.update(rows)
        return failures

    def _guards(self, rows: list[Row]) -> dict[int, bytes]:
        """Returns those of the keys that have their actual values. A missing key needs no reading."""
        guards, store = {row.id: _ABSENT for row in rows if row.actual is None}, self._keys.store
        for database, group in groupby((row for row in rows if row.actual), lambda row: row.database):
            some = [*group]
            requests = [(name, row.key) for row in some for name in (b"DUMP", b"PEXPIRETIME")]
            replies = checked(
                self._router.start(database, [row.slot for row in some for _ in range(2)], requests)()
            )
            now_ms = self._target.now_ms()
            for row, payload, expire_ms in zip(some, replies[::2], replies[1::2], strict=True):
                live = Value(payload, max(expire_ms, 0), 0) if payload else None
                if are_equal(live, store.read(row.actual), now_ms, EXPIRY_SLACK_MS):
                    guards[row.id] = _guard(payload, expire_ms)
        return guards

    def _request(self, unit: Unit, guards: dict[int, bytes], *, in_pieces: bool) -> Request:
        writes = [self._write_of(row, in_pieces=in_pieces) for row in unit]
        skipped = unit[0].skipped
        if len(unit) == 1 and guards[unit[0].id] == _ABSENT and notes.is_only_flush(skipped):
            if writes[0][0] == UNDO_SET:
                return *writes[0], b"NX"
            if writes[0][0] == UNDO_RESTORE:
                return writes[0][:-1]
        # A script may also use other keys of its node, but only the declared ones are routed.
        keys = [row.key for row in unit if (row.database, row.slot) == (unit[0].database, unit[0].slot)]
        arguments = (
            each
            for row, write in zip(unit, writes, strict=True)
            for each in (row.database, row.key, guards[row.id], len(write), *write)
        )
        return b"EVAL", _SCRIPT, len(keys), *keys, notes.encode(skipped), *arguments

    def _write_of(self, row: Row, *, in_pieces: bool) -> Request:
        value = self._keys.store.read(row.wanted)
        if value is None or 0 < value.expire_ms <= self._target.now_ms():
            row.wanted = None
            return UNDO_UNLINK, row.key
        limit_bytes = LARGE_BYTES if in_pieces else self._target.request_limit.size_bytes // 2
        if len(value.data) > limit_bytes and needs_pieces(record := value.record(), len(value.data)):
            name = temporary_name(row.key)
            large = LargeValue(row.database, name, value.expire_ms, lambda: iter([record]), ())
            self._staged.append(row)
            LargeTransfer(self._router, self._target, large).write(replace=True)
            return UNDO_RENAME, name, row.key
        if value.is_string:
            return UNDO_SET, row.key, value.data, *((b"PXAT", value.expire_ms) if value.expire_ms else ())
        return UNDO_RESTORE, row.key, value.expire_ms, value.data, b"ABSTTL", b"REPLACE"

    def _finish(self, unit: Unit, reply: object) -> bool:
        """Returns False if a guard has failed."""
        if isinstance(reply, ServerError) and reply.code != "BUSYKEY":
            if reply.code != "ERR":
                raise reply
            unit[0].reason = f"the server has refused its write: {reply.reply}"
            if "non local key" in reply.reply:
                unit[0].reason = "its keys are now on several shards. Move their slots to one"
        elif reply is None or isinstance(reply, ServerError):
            return False
        else:
            self.written += len(unit)
            for row in unit:
                action = Action.RESTORE if row.wanted else Action.DELETE
                row.outcome = str(action if row.wanted != row.actual else row.outcome or Action.NONE)
                row.actual, row.differs, row.is_affected = row.wanted, False, True
        return True


def _batches(units: Iterable[Unit]) -> Iterator[tuple[int, list[Unit]]]:
    """The units of a batch begin in the same database."""
    for database, group in groupby(units, lambda unit: unit[0].database):
        batch: list[Unit] = []
        size_bytes = 0
        for unit in group:
            batch.append(unit)
            size_bytes += sum(
                expiry_and_weight(it)[1] for row in unit for it in (row.actual, row.wanted) if it
            )
            if len(batch) == BATCH_KEYS or size_bytes > _BATCH_BYTES:
                yield database, batch
                batch, size_bytes = [], 0
        if batch:
            yield database, batch
