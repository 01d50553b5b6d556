"""Compares the changed keys with the live ones, and writes each only if it is still as it was then read.

A key's *guard* is the SHA-1 of its DUMP and expiry. A script checks it and writes in one step, so no write of
a client can get in between. Unlike WATCH, that can be pipelined, redirected and repeated.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from hashlib import sha1
from itertools import groupby, islice
from operator import itemgetter
from typing import Any

from starling.protocol.rdb.decode import parse_payload
from starling.tools.lib.bulk.reading.inputs import Inputs, Key
from starling.tools.lib.bulk.writing.passes import BATCH_KEYS, Passes
from starling.tools.lib.bulk.writing.router import Request, Sender
from starling.tools.lib.bulk.writing.target import Target
from starling.tools.lib.bulk.writing.values import MISSING
from starling.tools.lib.client.connection import ServerError, checked
from starling.tools.lib.console.stages import Stage
from starling.tools.undo.changes import Action, Change, Changes
from starling.tools.undo.states import State, describe

COMMANDS = ("DUMP", "PEXPIRETIME", "EVAL", "SET", "RESTORE", "UNLINK", "RENAME")
_SCRIPT = b"""
local held = (redis.call('DUMP', KEYS[1]) or '') .. string.format('%.0f', redis.call('PEXPIRETIME', KEYS[1]))
if redis.sha1hex(held) ~= ARGV[1] then return false end
return redis.call(unpack(ARGV, 2))
"""
_ANY = b"any"
"""The guard of a key that is overwritten whatever it holds."""
_NEVER = b"never"
"""A guard that always fails."""


def _guard(payload: bytes | None, expire_ms: int) -> bytes:
    return sha1((payload or b"") + b"%.0f" % expire_ms, usedforsecurity=False).hexdigest().encode()


_ABSENT = _guard(None, MISSING)


class LiveKeys(Sender):
    """As a Sender, it adds the guards to the requests of the restore's writer."""

    def __init__(
        self, changes: Changes, old: Inputs, target: Target, router: Sender, *, overwrite: bool
    ) -> None:
        self._changes, self._old, self._target, self._router = changes, old, target, router
        self._overwrites = overwrite
        self._guards: dict[tuple[int, bytes], bytes] = {}
        """Those of the keys that are being written, by database and name."""

    def decide(self, stage: Stage, *, rewritten: bool = False) -> None:
        """Reads the keys that are not done, and chooses their actions."""
        for database, batch in self._changes.undecided(rewritten=rewritten):
            requests = [(name, each.key) for each in batch for name in (b"DUMP", b"PEXPIRETIME")]
            slots = [each.slot for each in batch for _ in range(2)]
            replies = checked(self._router.start(database, slots, requests)())
            now_ms, rows = self._target.now_ms(), []
            for change, payload, expire_ms in zip(batch, replies[::2], replies[1::2], strict=True):
                digest = describe(parse_payload(payload), self._changes.now_ms).digest if payload else b""
                action = self._action(change, State(digest, max(expire_ms, 0)), now_ms)
                guard = _ANY if self._overwrites else _guard(payload, expire_ms)
                rows.append((action, guard, database, change.key))
            self._changes.decide(rows)
            stage.keys += len(batch)

    def _action(self, change: Change, live: State, now_ms: int) -> Action:
        returns = change.old.exists_at(now_ms)
        if live == change.old or not (live.digest or returns):
            return Action.NONE
        if change.is_rewritten or not change.new.explains(live, now_ms):
            if change.old.explains(live, now_ms):
                return Action.NONE
            if not self._overwrites:
                return Action.CONFLICT
        return Action.RESTORE if returns else Action.DELETE

    def write(self, stage: Stage) -> None:
        """A key whose guard has failed is not done. Deletions come first, because they free memory."""
        for database, rows in groupby(self._changes.pending(Action.DELETE), itemgetter(1)):
            while batch := [*islice(rows, BATCH_KEYS)]:
                self._guards = {(database, key): guard for _, _, key, _, guard in batch}
                requests = [(b"UNLINK", key) for _, key in self._guards]
                checked(self.start(database, [slot for *_, slot, _ in batch], requests)())
                stage.keys += len(batch)
        self._guards = {}
        Passes(self._old, self, self._target, self).write(stage, replace=True)

    def selected_keys(self) -> Iterator[tuple[int, Key]]:
        keys, read = self._old.all_keys(), 0
        for position, database, name, _, guard in self._changes.pending(Action.RESTORE):
            self._guards[database, name] = guard
            yield next(islice(keys, position - read, None))
            read = position + 1

    def start(self, database: int, slots: list[int], requests: Sequence[Request]) -> Callable[[], list[Any]]:
        guarded = [self._guarded(database, each) for each in requests]
        wait = self._router.start(database, slots, [request for _, request in guarded])

        def finish() -> list[Any]:
            replies, self.retries = wait(), self._router.retries
            written = sorted(
                key
                for (key, _), reply in zip(guarded, replies, strict=True)
                if key is not None and reply is not None and not isinstance(reply, ServerError)
            )
            self._changes.finish(database, written)
            for key in written:
                del self._guards[database, key]
            return replies

        return finish

    def _guarded(self, database: int, request: Request) -> tuple[bytes | None, Request]:
        """Returns the key if the request is the one that changes it. A large value is renamed at the end."""
        name = request[0]
        if name not in (b"SET", b"RESTORE", b"UNLINK", b"RENAME"):
            return None, request
        keys = request[2:0:-1] if name == b"RENAME" else request[1:2]
        key = keys[0]
        assert isinstance(key, bytes)
        # After an error, a large value may be built and renamed again although its key is done.
        guard = self._guards.get((database, key), _NEVER if name == b"RENAME" else None)
        if guard is None or guard == _ANY:
            return (key if guard else None), request
        if guard == _ABSENT and name in (b"SET", b"RESTORE"):  # After a flush, most keys need no script.
            return key, (*request, b"NX") if name == b"SET" else request[:-1]
        return key, (b"EVAL", _SCRIPT, len(keys), *keys, guard, *request)
