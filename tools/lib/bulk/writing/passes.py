"""The passes of a restore over the keys of its files: comparing them with the target, and writing them.

Keys go to the target in batches. While the nodes work on one batch, the replies to the previous one are
checked and the next one is prepared.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from functools import cached_property, partial
from itertools import chain
from typing import Any, NamedTuple, Protocol

from starling.protocol.keyslot import key_slot
from starling.protocol.rdb.errors import quote_key
from starling.protocol.rdb.file_records import KeyRecord
from starling.protocol.rdb.records import HashRecord, Record
from starling.protocol.spread import Spread
from starling.tools.lib.bulk.reading.inputs import Inputs, Key
from starling.tools.lib.bulk.reading.large_key import LargeKey
from starling.tools.lib.bulk.writing import values
from starling.tools.lib.bulk.writing.large_values import LARGE_BYTES, LargeTransfer, LargeValue, needs_pieces
from starling.tools.lib.bulk.writing.router import Request, Sender
from starling.tools.lib.bulk.writing.target import Target
from starling.tools.lib.client.connection import ServerError
from starling.tools.lib.console.stages import Findings, Stage
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.preflight import denials
from starling.tools.lib.nodes.retry import await_target
from starling.tools.lib.nodes.spread import slot_in

BATCH_KEYS = 4000
_BATCH_BYTES = 2 << 20
_IDLE_S_MAX = (1 << 31) - 1
_KEY_BYTES = 64
"""The typical overhead of a key."""


class Selection(Protocol):
    def selected_keys(self) -> Iterator[tuple[int, Key]]:
        """Yields the keys of a pass with their slots."""


class _Exchange(NamedTuple):
    """The requests for a batch with their slots, and what to do with the replies."""

    slots: list[int]
    requests: list[Request]
    handle: Callable[[list[Any]], None]


@dataclass
class _Batch:
    database: int
    keys: list[KeyRecord] = field(default_factory=list)
    slots: list[int] = field(default_factory=list)


@dataclass
class Comparison:
    """How the target's keys compare with the files'. A key that has duly expired is not counted."""

    spread: Spread
    equal: int = 0
    different: Findings = field(default_factory=Findings)
    missing: Findings = field(default_factory=Findings)
    growth: Counter[int] = field(default_factory=Counter)
    """With --match, about how many bytes a restore would add to each slot. It may be negative."""

    def add(self, database: int, key: bytes, *, is_equal: bool, exists: bool) -> None:
        if is_equal:
            self.equal += exists
        else:
            (self.different if exists else self.missing).add(database, key)

    def add_growth(self, database: int, key: bytes, value_bytes: int, *, exists: bool) -> None:
        slot = slot_in(self.spread, database, key_slot(key))
        self.growth[slot] += value_bytes + (0 if exists else len(key) + _KEY_BYTES)


class Passes:
    """Runs the passes. Each one reads the files again, and skips the keys that have expired by then."""

    def __init__(self, inputs: Inputs, selection: Selection, target: Target, router: Sender) -> None:
        self._inputs = inputs
        self._selection = selection
        self._target = target
        self._router = router

    def write(self, stage: Stage, *, replace: bool) -> None:
        """Writes the keys. Without `replace`, existing keys are left alone."""

        def prepare(batch: _Batch) -> _Exchange:
            version = self._target.rdb_version
            requests = [
                values.write_request(key, version, self._usage(key), replace=replace) for key in batch.keys
            ]
            return _Exchange(batch.slots, requests, partial(_check_writes, batch))

        self._run(stage, prepare, lambda _, transfer: transfer.write(replace=replace))

    def _usage(self, key: KeyRecord | LargeKey) -> Request:
        """Returns RESTORE's option for what eviction knows of the key. It is no reason to require RESTORE."""
        if key.frequency is not None and self._can_restore:
            return b"FREQ", key.frequency
        if key.idle_s and self._can_restore:
            return b"IDLETIME", min(key.idle_s, _IDLE_S_MAX)
        return ()

    @cached_property
    def _can_restore(self) -> bool:
        primaries = self._target.primaries
        return not await_target(lambda: any(denials(each, ["RESTORE"]) for each in primaries()))

    def compare(self, stage: Stage) -> Comparison:
        """Reads every key from the target, and compares it with the file's."""
        result = Comparison(self._target.spread)

        def large(value: LargeValue, transfer: LargeTransfer) -> None:
            is_equal, exists = transfer.matches(), transfer.exists()
            result.add(value.database, value.key, is_equal=is_equal, exists=exists)
            if self._inputs.patterns and not is_equal:
                # It counts in full, because it is built beside the target's value.
                size = sum(map(values.growth, value.pieces()))
                result.add_growth(value.database, value.key, size, exists=exists)

        self._run(stage, partial(self._compare, result), large)
        return result

    def _compare(self, result: Comparison, batch: _Batch) -> _Exchange:
        reads = [*map(values.read_requests, batch.keys)]
        requests = [*chain.from_iterable(reads)]
        if has_pairs := len(requests) == 2 * len(reads):
            slots = 2 * batch.slots
            slots[::2] = slots[1::2] = batch.slots
        else:
            slots = [slot for slot, each in zip(batch.slots, reads, strict=True) for _ in each]

        def handle(replies: list[Any]) -> None:
            if has_pairs and values.all_identical(batch.keys, replies):
                result.equal += len(reads)
                return
            end, now_ms = 0, self._target.now_ms()
            for key, each in zip(batch.keys, reads, strict=True):
                start, end = end, end + len(each)
                expiry = replies[end - 1]
                if expiry == (key.expire_ms or -1) and replies[start] == key.record:
                    result.equal += 1  # A shortcut for strings, which most keys are.
                else:
                    is_equal = values.matches(key, replies[start:end], now_ms)
                    exists = expiry != values.MISSING
                    result.add(key.database, key.key, is_equal=is_equal, exists=exists)
                    if self._inputs.patterns and not is_equal:
                        size = values.growth(key.record, replies[start])
                        result.add_growth(key.database, key.key, size, exists=exists)

        return _Exchange(slots, requests, handle)

    def _run(
        self,
        stage: Stage,
        prepare: Callable[[_Batch], _Exchange],
        large: Callable[[LargeValue, LargeTransfer], None],
    ) -> None:
        wait: Callable[[], list[Any]] = list
        handle: Callable[[list[Any]], None] = _ignore
        for work in self._work():
            if isinstance(work, _Batch):
                exchange, replies = prepare(work), wait()
                wait = self._router.start(work.database, exchange.slots, exchange.requests)
                handle(replies)
                handle = exchange.handle
                stage.keys += len(work.keys)
            else:
                handle(wait())
                wait, handle = list, _ignore
                large(work, LargeTransfer(self._router, self._target, work))
                stage.keys += 1
        handle(wait())

    def _work(self) -> Iterator[_Batch | LargeValue]:
        batch, batch_bytes, now_ms = _Batch(0), 0, self._target.now_ms()
        room = min(_BATCH_BYTES, self._target.reply_limit.size_bytes // 4)
        for slot, key in self._selection.selected_keys():
            if type(key) is not KeyRecord:
                if not isinstance(key, LargeKey) or (key.expire_ms and key.expire_ms <= now_ms):
                    continue
                if not self._target.missing_type(key.declared_value()):
                    yield LargeValue(key.database, key.key, key.expire_ms, key.pieces, self._usage(key))
                continue
            if key.expire_ms and key.expire_ms <= now_ms:
                continue
            record = key.record
            if type(record) is not bytes or (size := len(record)) >= LARGE_BYTES:
                if self._target.missing_type(record):
                    continue
                if type(record) is HashRecord and record.expiries:
                    record = key.record = values.without_expired_fields(record, now_ms)
                    if not record.fields:
                        continue
                size = len(record) if type(record) is bytes else values.weight(record)
                if needs_pieces(record, size):
                    pieces = partial(_one_piece, record)
                    yield LargeValue(key.database, key.key, key.expire_ms, pieces, self._usage(key))
                    continue
            if key.database != batch.database or batch_bytes + size > room or len(batch.keys) >= BATCH_KEYS:
                if batch.keys:
                    yield batch
                batch, batch_bytes, now_ms = _Batch(key.database), 0, self._target.now_ms()
            batch.keys.append(key)
            batch.slots.append(slot)
            batch_bytes += size + len(key.key)
        if batch.keys:
            yield batch


def _ignore(_replies: list[Any]) -> None:
    """The handler while no batch is in flight."""


def _one_piece(record: Record) -> Iterator[Record]:
    yield record


def _check_writes(batch: _Batch, replies: list[Any]) -> None:
    if ServerError not in set(map(type, replies)):
        return
    for key, reply in zip(batch.keys, replies, strict=True):
        # An existing key was either found equal or has just been created. Verification tells which.
        if isinstance(reply, ServerError) and reply.code != "BUSYKEY":
            if reply.code != "ERR":
                raise reply
            raise AdminError(f"cannot write the key {quote_key(key.key)}: {reply}") from reply
