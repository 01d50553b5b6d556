"""Clients that record what they write, and the values that each key may therefore have had at a time."""

from __future__ import annotations

import itertools
import math
import random
import threading
import time
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any, TypeAlias

from starling.protocol.rdb.records import HashRecord, ListRecord, SetRecord, SortedSetRecord
from starling.testing import Cluster
from starling.tools.lib.bulk.reading.inputs import InputFile, Inputs
from starling.tools.lib.client.connection import (
    Address,
    Arg,
    Clients,
    ServerError,
    UnreachableError,
    parse_address,
)

Key: TypeAlias = tuple[int, bytes]
"""A database and a name."""
Value: TypeAlias = tuple[Any, int] | None
"""The contents and the expiry time, or None if the key is absent."""

TAGS = [b"{%d}" % number for number in range(24)]
"""Each has its own slot."""
_KINDS = (b"string", b"counter", b"list", b"hash", b"set", b"zset")
_REFUSALS = ("MOVED", "ASK", "TRYAGAIN", "CLUSTERDOWN", "LOADING")
_WRITERS = 4
_PAUSE_S = 0.004
_EXPIRY_STEP_MS = 30_000
"""MIGRATE sends a relative TTL, so an expiry time drifts a little. Ours are multiples of this."""


def now_ms() -> float:
    return time.time() * 1000


@dataclass
class Write:
    """A write that was not acknowledged may or may not have happened."""

    value: Value
    start_ms: float
    acknowledged_ms: float = math.inf


class History:
    """Each key has one writer, which sends one write at a time."""

    def __init__(self) -> None:
        self.writes: dict[Key, list[Write]] = defaultdict(lambda: [Write(None, 0, 0)])

    def possible(self, key: Key, start_ms: float, end_ms: float) -> list[Value]:
        values = []
        for write in reversed(self.writes[key]):
            if write.start_ms <= end_ms:
                values.append(write.value)
            if write.acknowledged_ms < start_ms:
                break
        return values

    def split_transactions(self, data: Mapping[Key, Value]) -> Iterator[bytes]:
        """Yields the first key of each pair whose keys differ."""
        for database, name in self.writes:
            if name.endswith(b"left") and data.get((database, name)) != data.get(
                (database, name.replace(b"left", b"right"))
            ):
                yield name


def contents(files: Sequence[InputFile]) -> dict[Key, Value]:
    """Returns the keys that a restore would take from the files."""
    data: dict[Key, Value] = {}
    for _, key in Inputs(files, None).all_keys():
        assert (key.database, key.key) not in data, f"{key.key!r} is in two files"
        expiry_ms = round(key.expire_ms / _EXPIRY_STEP_MS) * _EXPIRY_STEP_MS
        data[key.database, key.key] = _plain(key.record), expiry_ms
    return data


def _plain(record: Any) -> Any:
    match record:
        case ListRecord():
            return [*record.items]
        case SetRecord():
            return {*record.members}
        case HashRecord():
            return dict(record.fields)
        case SortedSetRecord():
            return dict(record.members)
    return record


def _change(kind: bytes, name: bytes, old: Any, token: int) -> tuple[list[Arg], Any]:
    """Returns a command and its result. Most build on the old contents, so a lost or repeated one shows."""
    text = b"%d" % token
    match kind:
        case b"counter":
            return ["INCRBY", name, token], b"%d" % (int(old or 0) + token)
        case b"list":
            return ["RPUSH", name, text], [*(old or ()), text]
        case b"hash":
            return ["HSET", name, text, text], {**(old or {}), text: text}
        case b"set":
            return ["SADD", name, text], {*(old or ()), text}
        case b"zset":
            return ["ZADD", name, token, text], {**(old or {}), text: float(token)}
    return ["SET", name, text, "KEEPTTL"], text


class _Writer:
    """It follows redirects itself, since a client library would repeat a write that is in doubt."""

    def __init__(self, cluster: Cluster, history: History, tags: Sequence[bytes], seed: int) -> None:
        self._cluster, self._history, self._tags = cluster, history, tags
        self._random, self._tokens = random.Random(seed), itertools.count(1)
        self._databases = (0, 3, 15) if cluster.options.unsharded else (0,)
        self._clients = Clients(cluster.access)
        self._owners: dict[bytes, Address] = {}

    def run(self, stopping: threading.Event) -> None:
        try:
            while not stopping.wait(_PAUSE_S):
                self._write()
        finally:
            self._clients.close()

    def _write(self) -> None:
        tag, database = self._random.choice(self._tags), self._random.choice(self._databases)
        values, commands = self._choose(tag, database)
        start_ms = now_ms()
        is_done = self._send(tag, database, commands)
        if is_done is not False:
            for name, value in values.items():
                write = Write(value, start_ms, now_ms() if is_done else math.inf)
                self._history.writes[database, name].append(write)

    def _choose(self, tag: bytes, database: int) -> tuple[dict[bytes, Value], list[list[Arg]]]:
        token, chance, kind = next(self._tokens), self._random.random(), self._random.choice(_KINDS)
        if chance < 0.15:
            pair, text = (tag + b"left", tag + b"right"), b"%d" % token
            return dict.fromkeys(pair, (text, 0)), [["SET", name, text] for name in pair]
        name = tag + kind
        last = self._history.writes[database, name][-1]
        if chance < 0.3 or last.acknowledged_ms == math.inf:  # A deletion ends the doubt.
            return {name: None}, [["DEL", name]]
        old, expiry_ms = last.value or (None, 0)
        if chance < 0.4 and last.value:
            expiry_ms = (int(now_ms()) // _EXPIRY_STEP_MS + 1000 + token) * _EXPIRY_STEP_MS
            return {name: (old, expiry_ms)}, [["PEXPIREAT", name, expiry_ms]]
        command, new = _change(kind, name, old, token)
        return {name: (new, expiry_ms)}, [command]

    def _send(self, tag: bytes, database: int, commands: list[list[Arg]]) -> bool | None:
        """Returns whether the write has happened, or None if that is unknown."""
        requests = [["MULTI"], *commands, ["EXEC"]] if len(commands) > 1 else commands
        address = self._owners.pop(tag, None) or self._random.choice([*self._cluster.nodes]).admin.address
        first: list[Arg] = ["SELECT", database]
        for _ in range(3):
            try:
                self._clients[address].call("PING")
            except UnreachableError, ServerError:
                return False
            try:
                replies = self._clients[address].pipeline([first, *requests], timeout_s=120)
            except UnreachableError:
                return None
            error = next((each for each in replies if isinstance(each, ServerError)), None)
            if error is None:
                self._owners[tag] = address
                return True
            if error.code not in ("MOVED", "ASK"):
                return False if error.code in _REFUSALS else None
            address = parse_address(error.reply.split()[2])
            first = ["ASKING"] if error.code == "ASK" else ["SELECT", database]
        return False


@contextmanager
def recording(cluster: Cluster, history: History, tags: Iterable[bytes] = TAGS) -> Iterator[None]:
    stopping, tags = threading.Event(), [*tags]
    writers = [_Writer(cluster, history, tags[number::_WRITERS], number) for number in range(_WRITERS)]
    with ThreadPoolExecutor(_WRITERS) as pool:
        running = [pool.submit(each.run, stopping) for each in writers]
        try:
            yield
        finally:
            stopping.set()
            for each in running:
                each.result()
