"""Turns a restore point into RDB files. A temporary node replays the writes after each snapshot, if any."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import chain, islice, repeat, takewhile
from pathlib import Path

import redis

from starling.protocol.keyslot import key_slot
from starling.protocol.rdb.file_records import AuxField, FunctionLibrary
from starling.protocol.slot_records import DatabaseKey
from starling.tools.lib.archives.download import BASE, STREAM
from starling.tools.lib.archives.points import ShardPoint, Share
from starling.tools.lib.archives.temporary_node import replayed
from starling.tools.lib.bulk.reading.inputs import InputFile
from starling.tools.lib.bulk.reading.rdb_file import RdbFile
from starling.tools.lib.bulk.writing.functions import library_name
from starling.tools.lib.nodes.spread import slot_in
lazy from starling.tools.lib.archives.used_keys import Patched, extract, used_keys

_NO_WRITE = re.compile(
    rb"\*1\r\n\$4\r\nPING\r\n|\*2\r\n\$6\r\nSELECT\r\n\$\d+\r\n\d+\r\n"
    rb"|\*3\r\n\$8\r\nREPLCONF\r\n\$6\r\nGETACK\r\n\$1\r\n\*\r\n",
    re.IGNORECASE,
)
_IDLE_STREAM_BYTES_MAX = 4 << 20
"""A month of pings."""
_MOVED_KEYS_MAX = 10_000


def restore_files(shares: Sequence[Share], folder: Path, patterns: Sequence[bytes] = ()) -> list[InputFile]:
    """Takes what download() has written. It needs at most the memory of one shard at a time.

    The files have the keys and hash fields that have expired since the point. With `patterns`, they may lack
    the keys that match none of them.
    """
    files: dict[str, InputFile] = {}
    names: set[str] = set()
    for share in shares:
        stream = share.shard.stream
        rdb = _file_of(share.shard, folder, patterns)
        # A library that is being replaced can differ between shards, so the first one's counts.
        libraries = _libraries(rdb)
        files[stream] = InputFile(
            rdb,
            owned=share.slots,
            spread=share.spread,
            skipped_libraries={code for name, code in libraries.items() if name in names},
        )
        names.update(libraries)
    for share in shares:
        files[share.shard.stream].skipped = left_to_sources(share, lambda name: _keys(files[name]))
    return [*files.values()]


def _file_of(shard: ShardPoint, folder: Path, patterns: Sequence[bytes]) -> RdbFile:
    base, stream = (folder / shard.stream / "aof" / name for name in (BASE, STREAM))
    path, stream_bytes = folder / f"{shard.stream}.rdb", stream.stat().st_size
    if stream_bytes <= _IDLE_STREAM_BYTES_MAX and not _NO_WRITE.sub(b"", stream.read_bytes()):
        return RdbFile(base.rename(path))
    # Parsing a longer stream here takes more time than the node needs for the other keys.
    is_short = stream_bytes <= max(base.stat().st_size // 2, _IDLE_STREAM_BYTES_MAX)
    if not is_short or (names := used_keys(shard, stream)) is None:
        return RdbFile(_replay(shard, folder, patterns).rename(path))
    extract(base.rename(path), names, base)
    return Patched(path, RdbFile(_replay(shard, folder, patterns)), names)


def _replay(shard: ShardPoint, folder: Path, patterns: Sequence[bytes]) -> Path:
    """Returns the RDB file that the temporary node has saved."""
    spare = int(shard.state.databases)
    with replayed(folder, shard, *(("--databases", str(spare + 1)) if patterns else ())) as client:
        if patterns:
            _drop_other_keys(client, patterns, spare)
        client.save()
    for name in (BASE, STREAM):
        (folder / shard.stream / "aof" / name).unlink()
    return folder / shard.stream / "dump.rdb"


def _drop_other_keys(client: redis.Redis, patterns: Sequence[bytes], spare: int) -> None:
    """Swaps each database for its matching keys if those are few, so that the rest is not saved."""
    for name in client.info("keyspace"):
        database = int(name.removeprefix("db"))
        client.select(database)
        found = chain.from_iterable(client.scan_iter(each, _MOVED_KEYS_MAX) for each in patterns)
        if len(keys := [*islice(found, _MOVED_KEYS_MAX)]) == _MOVED_KEYS_MAX:
            continue
        pipeline = client.pipeline(transaction=False)
        pipeline.select(database)
        for key in keys:
            pipeline.move(key, spare)
        pipeline.flushdb(asynchronous=True)
        pipeline.swapdb(database, spare)
        pipeline.execute()


def _libraries(rdb: RdbFile) -> dict[str, bytes]:
    """A node writes its libraries before its keys."""
    parts = takewhile(lambda each: isinstance(each, AuxField | FunctionLibrary), rdb.parts())
    return {library_name(each.code): each.code for each in parts if isinstance(each, FunctionLibrary)}


def _keys(file: InputFile) -> Iterator[DatabaseKey]:
    keys = (each for each in file.rdb.parts() if not isinstance(each, AuxField | FunctionLibrary))
    return ((each.database, each.key) for each in keys)


def left_to_sources(share: Share, keys_of: Callable[[str], Iterable[DatabaseKey]]) -> set[DatabaseKey]:
    """Of a slot that is moving here, the source's keys count, and so do its deletions that are in doubt."""
    keys: set[DatabaseKey] = set()
    for source in {each.stream: each for each in share.arriving.values()}.values():
        names = (each.encode("latin-1") for each in source.state.in_doubt)
        deleted = zip(source.state.in_doubt_databases or repeat(0), names, strict=False)
        held = chain(keys_of(source.stream), deleted)
        slots = {slot for slot, each in share.arriving.items() if each is source}
        keys.update(each for each in held if slot_in(share.spread, each[0], key_slot(each[1])) in slots)
    return keys
