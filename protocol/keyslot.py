"""Maps a key to one of the 16384 hash slots.

The slot is the CRC-16/XMODEM of the key, or of its hash tag, modulo 16384. `binascii.crc_hqx` computes that
CRC and is faster to call than crcmod's `xmodem`. A test checks that the two agree.

Source: https://redis.io/docs/latest/operate/oss_and_stack/reference/cluster-spec/#key-distribution-model
"""

from __future__ import annotations

from binascii import crc_hqx

SLOTS = 16384
_BRACE = ord("{")
"""The `{` of a hash tag as an integer, because `int in bytes` is several times faster than `bytes in
bytes`.
"""


def hash_tag(key: bytes) -> bytes:
    """Returns the text between the first `{` and the next `}`, or the whole key if there is no such text."""
    start = key.find(b"{")
    if start < 0:
        return key
    end = key.find(b"}", start + 1)
    return key if end <= start + 1 else key[start + 1 : end]


def key_slot(key: bytes) -> int:
    """Returns the hash slot of a key, from 0 to 16383."""
    if _BRACE in key:
        key = hash_tag(key)
    return crc_hqx(key, 0) & 0x3FFF
