"""The header of a tunnel's frames: a stream id of 4 bytes, a type of 1 and a length of 4, big-endian."""

from __future__ import annotations

import struct

_HEADER = struct.Struct(">IBI")


def encode_frame(stream_id: int, kind: int, length: int, payload: bytes | bytearray | memoryview) -> bytes:
    return _HEADER.pack(stream_id, kind, length) + payload


def decode_header(data: bytes, at: int) -> tuple[int, int, int]:
    """Returns the stream id, type and length. The caller must have checked that the header is complete."""
    return _HEADER.unpack_from(data, at)
