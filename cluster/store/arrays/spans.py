"""Works on a part of a bytearray. The compiled build uses spans.pyx, which needs no copy of that part."""

from __future__ import annotations

from starling.protocol.resp.builder import ReplyBuilder


def shift(data: bytearray, at: int, distance: int) -> None:
    """Moves all bytes from `at` on, and resizes `data` to end with them. The caller fills a new gap."""
    data[min(at, at + distance) : at] = bytes(max(distance, 0))


def overwrite(data: bytearray, at: int, text: bytes) -> None:
    data[at : at + len(text)] = text


def contains(data: bytearray, start: int, end: int, text: bytes) -> bool:
    return data.find(text, start, end) >= 0


def span_text(data: bytearray, start: int, end: int) -> bytes:
    return bytes(data[start:end])


def lowercase(data: bytearray, start: int, end: int) -> bytes:
    return bytes(data[start:end]).lower()


def reply_span(out: ReplyBuilder, data: bytearray, start: int, end: int) -> None:
    out.bulk(bytes(data[start:end]))


def integer_text(value: int) -> bytes:
    return b"%d" % value
