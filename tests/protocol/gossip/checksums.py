"""Repairs the checksum of a bus message that a test has edited."""

from __future__ import annotations

import struct
import zlib


def with_checksum(frame: bytes) -> bytes:
    """Returns an edited bus message with its checksum recomputed, so that the decoder goes on to the other
    checks.
    """
    crc = zlib.crc32(frame[22:], frame[3])
    return frame[:6] + struct.pack(">I12x", crc) + frame[22:]
