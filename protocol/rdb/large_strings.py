"""Writes and reads a large RDB string block by block, so that it is in memory only once."""

from __future__ import annotations

from collections.abc import Generator, Iterator

from starling.protocol import lzf
from starling.protocol.large_bytes import LargeBytes
from starling.protocol.rdb import codes
from starling.protocol.rdb.errors import CorruptPayload
from starling.protocol.rdb.partial_reads import arrived, string_header
from starling.protocol.rdb.source import Source
from starling.protocol.rdb.writer import Writer

BLOCK_BYTES = 256 << 10
_KEPT_BYTES_MIN = 2 << 20
_DISTANCE_MAX = 8192
_LITERALS_MAX = 32


def write_string(writer: Writer, text: bytes | bytearray | memoryview) -> Iterator[None]:
    """Writes a string, and yields after each block.

    Blocks that are compressed separately add up to valid LZF. Their total size comes first, so those that are
    too many to keep are compressed twice.
    """
    starts = range(0, len(text), BLOCK_BYTES)
    kept: dict[int, bytes | None] = {}  # None for a block that does not shrink
    packed_bytes, room_bytes = 0, max(_KEPT_BYTES_MIN, len(text) // 16)
    for start in starts if writer.compress else ():
        block = bytes(text[start : start + BLOCK_BYTES])
        packed = lzf.compress(block, len(block) - 4)
        packed_bytes += len(packed) if packed else len(block) + len(range(0, len(block), _LITERALS_MAX))
        if len(packed or b"") <= room_bytes:
            room_bytes -= len(packed or b"")
            kept[start] = packed
    is_compressed = 0 < packed_bytes < len(text) - 4
    if is_compressed:
        writer.byte(codes.ENCODED_LZF)
        writer.length(packed_bytes)
    writer.length(len(text))
    for start in starts:
        block = bytes(text[start : start + BLOCK_BYTES])
        if is_compressed:
            packed = kept.pop(start) if start in kept else lzf.compress(block, len(block) - 4)
            block = packed or _as_literals(block)
        writer.raw(block)
        yield


def read_string(source: Source) -> Generator[None, None, bytes]:
    """Reads a string, and yields whenever it needs more input. Raises CorruptPayload."""
    start = yield from arrived(source, Source.byte)
    source.position -= 1
    if codes.ENCODED_INT8 <= start < codes.ENCODED_LZF:
        return (yield from arrived(source, Source.string))
    left, size = yield from arrived(source, string_header)
    decompressor = Decompressor() if start == codes.ENCODED_LZF else None
    text = LargeBytes(size)
    while left:
        block = source.data[source.position : source.position + min(left, BLOCK_BYTES)]
        used, block = (len(block), block) if decompressor is None else decompressor.next_block(block)
        if not used:
            if source.end - source.position >= left:
                raise CorruptPayload("LZF: cut short")
            yield
            continue
        source.position += used
        left -= used
        if len(block) > text.missing:
            raise CorruptPayload("LZF: longer than declared")
        text.add(block)
    if text.missing:
        raise CorruptPayload("LZF: shorter than declared")
    return text.result()


class Decompressor:
    """Decompresses one LZF string block by block."""

    def __init__(self) -> None:
        self._history = b""

    def next_block(self, data: bytes) -> tuple[int, bytes]:
        """Returns how many bytes of `data` make up the next block, and its output. Raises CorruptPayload."""
        known = len(self._history)
        try:
            used, output = lzf.decompress_some(self._history, data, BLOCK_BYTES)
        except lzf.CorruptLzf as corruption:
            raise CorruptPayload(str(corruption)) from None
        self._history = output[-_DISTANCE_MAX:]
        return used, output[known:]


def _as_literals(data: bytes) -> bytes:
    """Encodes data without compressing it. Each run follows its length minus one."""
    runs = [data[start : start + _LITERALS_MAX] for start in range(0, len(data), _LITERALS_MAX)]
    last = runs.pop()
    return bytes([_LITERALS_MAX - 1]).join([b"", *runs]) + bytes([len(last) - 1]) + last
