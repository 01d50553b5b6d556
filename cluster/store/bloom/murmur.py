"""MurmurHash2, the hash of count-min sketches, top-k and the Bloom filters of early RedisBloom releases.

Source: Austin Appleby, https://github.com/aappleby/smhasher (public domain).
"""

from __future__ import annotations

from struct import iter_unpack

_SEED, _MULTIPLIER, _MASK = 0x9747B28C, 0x5BD1E995, 0xFFFFFFFF


def early_hashes(item: bytes) -> tuple[int, int]:
    """Returns the position of an item's first bit and the distance between its bits, before the modulo."""
    first = murmur2(item, _SEED)
    return first, murmur2(item, first)


def murmur2(data: bytes, seed: int) -> int:
    hashed, whole = (seed ^ len(data)) & _MASK, len(data) & ~3
    for (block,) in iter_unpack("<I", data[:whole]):
        mixed = block * _MULTIPLIER & _MASK
        hashed = (hashed * _MULTIPLIER ^ (mixed ^ mixed >> 24) * _MULTIPLIER) & _MASK
    if whole < len(data):
        hashed = (hashed ^ int.from_bytes(data[whole:], "little")) * _MULTIPLIER & _MASK
    hashed = (hashed ^ hashed >> 13) * _MULTIPLIER & _MASK
    return hashed ^ hashed >> 15
