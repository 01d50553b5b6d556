"""The byte operations with which each batch in the AOF is annotated. The compiled ones create no objects."""

from __future__ import annotations

from zlib import crc32


def has_at(data: bytearray, piece: bytes, at: int) -> bool:
    return at >= 0 and data.startswith(piece, at)


def clear(out: bytearray) -> None:
    out.clear()


def add_number(out: bytearray, before: bytes, number: int, after: bytes) -> None:
    out += b"%b%d%b" % (before, number, after)


def add_instruction(delta: bytearray, kind: int, count: int) -> None:
    delta += b"%c%d" % (kind, count)


def crc_from(data: bytearray, start: int, crc: int) -> int:
    """Continues a CRC-32 with the bytes from `start` on."""
    return crc32(memoryview(data)[start:], crc)


def add_trailer(out: bytearray, fields: bytearray, delta: bytearray, crc: int) -> int:
    """Appends a whole line or nothing. Takes the CRC before that line, and returns the one after it."""
    line = fields + delta + b" "
    line += b"%08x\r\n" % crc32(line, crc)
    crc = crc32(line, crc)
    out += line
    return crc


def add_short_trailer(out: bytearray, start: int, delta: bytearray, crc: int) -> int:
    """Like add_trailer(), but takes the CRC before `start`."""
    line = b"#" + delta
    crc = crc32(line, crc_from(out, start, crc))
    end = bytes([ord("?") + (crc >> shift & 63) for shift in range(30, -1, -6)]) + b"\r\n"
    crc = crc32(end, crc)
    out += line + end
    return crc
