"""Corrupts DUMP payloads at random."""

from __future__ import annotations

import random

from starling.protocol.checksum import crc64


def damaged(rng: random.Random, payload: bytes) -> bytes:
    """Returns a randomly corrupted DUMP payload. It usually has a valid checksum, so that RESTORE goes on to
    parse the content.
    """
    body = bytearray(payload[:-10])
    for _ in range(rng.choice((1, 1, 1, 2, 5))):
        at = rng.randrange(len(body))
        match rng.randrange(6):
            case 0:
                body[at] ^= 1 << rng.randrange(8)
            case 1:
                body[at] = rng.choice((0, 1, 0x7F, 0x80, 0xFF, rng.randrange(256)))
            case 2:
                del body[at : at + rng.choice((1, 2, 8))]
            case 3:
                body[at:at] = rng.randbytes(rng.choice((1, 2, 8)))
            case 4:
                body[at : at + 8] = rng.choice((b"\xff" * 8, b"\x80\xff\xff\xff\xff", b"\x81" + b"\x7f" * 8))
            case 5:
                del body[at:]
        if not body:
            break
    body += payload[-10:-8]
    checksum = crc64(bytes(body)).to_bytes(8, "little")
    return bytes(body) + (checksum if rng.random() < 0.95 else payload[-8:])
