"""Damages the AOF of a stopped node in ways that leave it readable, and repairs it as an operator would."""

from __future__ import annotations

import random
from collections.abc import Iterator
from contextlib import suppress
from typing import Literal
from zlib import crc32

from starling.cluster.durability.data_files import DataFile
from starling.protocol.aof import AofReader, CorruptAof
from starling.protocol.aof_manifest import parse_manifest
from starling.protocol.aof_trailers import REPAIRED, SEED_FIELD, SEED_LINE, checksum_line, crc_after_rdb
from starling.tools.sim.nodes.cluster import SimHost

Damage = Literal["flip-bit", "delete-command", "cut-end"]
DAMAGES: tuple[Damage, ...] = ("flip-bit", "delete-command", "cut-end")
_VALUE_INDEX = {b"SET": 2, b"MSET": 2, b"APPEND": 2, b"RPUSH": 2, b"LPUSH": 2, b"SADD": 2, b"HSET": 3}


def damage_aof(host: SimHost, damage: Damage, rng: random.Random | None = None) -> bool:
    """Damages a write in the last incremental file, and returns False if that has no suitable one.

    "flip-bit" changes the lowest bit of a value's last byte, and "cut-end" removes the write and all that
    follows. Without `rng`, the last write is hit. With it, any may be, and a cut may leave a part of it.
    """
    assert not host.world.alive
    files, options = host.disk.contents, host.node.options
    manifest = files.get(f"{options.appenddirname}/{options.appendfilename}.manifest")
    if not manifest or not (increments := parse_manifest(manifest).increments):
        return False
    path = f"{options.appenddirname}/{increments[-1].name}"
    data = files.get(path, b"")
    writes = [each for each in _writes(data) if damage != "flip-bit" or _value_end(each[2])]
    if not writes:
        return False
    start, end, args = rng.choice(writes) if rng else writes[-1]
    if damage == "flip-bit":
        at = start + _value_end(args) - 1
        files[path] = data[:at] + bytes([data[at] ^ 1]) + data[at + 1 :]
    elif damage == "delete-command":
        files[path] = data[:start] + data[end:]
    else:
        files[path] = data[: rng.choice((start, rng.randrange(start, end))) if rng else start]
    return True


def repair_aof(host: SimHost) -> None:
    """Does what `starling check-aof --fix` does after damage_aof(): it accepts the last file as it is."""
    files, options = host.disk.contents, host.node.options
    manifest = parse_manifest(files[f"{options.appenddirname}/{options.appendfilename}.manifest"])
    crc = 0
    for path in (f"{options.appenddirname}/{each.name}" for each in manifest.files):
        data = files[path]
        if path.endswith(".rdb"):
            crc = crc_after_rdb(DataFile(data).aux.get(SEED_FIELD, b""), data[-8:])
        elif seed := SEED_LINE.search(data):
            crc = crc32(data[: seed.start()]) ^ int(seed[1], 16)
        else:
            crc = crc32(data, crc)
    files[path] += REPAIRED + checksum_line(crc32(REPAIRED, crc))


def _writes(data: bytes) -> Iterator[tuple[int, int, list[bytes]]]:
    """Yields the start, the end and the arguments of each write."""
    reader, start = AofReader(), 0
    reader.feed(data)
    with suppress(CorruptAof):  # A power cut may have left garbage at the end.
        while (record := reader.next()) is not None:
            if isinstance(record, list) and record[0].upper() not in (b"SELECT", b"MULTI", b"EXEC"):
                yield start, reader.position, record
            start = reader.position


def _value_end(args: list[bytes]) -> int:
    """Returns where the first value ends in the encoded command, or 0 if it has none."""
    index = _VALUE_INDEX.get(args[0].upper())
    if index is None or not args[index]:
        return 0
    return len(b"*%d" % len(args)) + sum(len(b"\r\n$%d\r\n" % len(it)) + len(it) for it in args[: index + 1])
