"""The RDB versions of Redis and Valkey, and the file headers that name them.

The two servers share the format up to version 11. After that, each gave its own meaning to the same type and
opcode numbers, so the version decides how to decode them. Valkey's versions start at 80.

Starling's own files have version 10, and use one type of version 12 for hashes with field TTLs. That is
unambiguous, because all files with a REDIS header are decoded with Redis's numbers.
"""

from __future__ import annotations

import re
from typing import Final

from starling.protocol.rdb.errors import CorruptPayload, UnsupportedPayload

STARLING: Final = 0
"""Selects version 10 as it is written for another Starling node. It appears in no header."""
REDIS_7_0: Final = 10
REDIS_7_2: Final = 11
"""Adds set listpacks and the active time of stream consumers. Valkey 7.2 and 8 have this version too."""
REDIS_7_4: Final = 12
"""Adds hash field TTLs. Redis 8.0 to 8.4 have this version too."""
REDIS_8_6: Final = 13
"""Adds idempotent stream producers, and key metadata of modules."""
REDIS_8_8: Final = 14
"""Adds pending entries that XNACK has released, and arrays."""
REDIS_8_10: Final = 15
"""Adds hashes that share their field names in a template. Starling reads this version but never writes it."""
VALKEY_9: Final = 80
"""Adds hash field TTLs to version 11."""
VALKEY_9_2: Final = 81
"""Adds path hashes, which Starling cannot hold. It reads this version but never writes it."""
VALKEY_9_0: Final = 900
"""Selects version 80 with the long backlens of Valkey 9.0 (see packed.py). It appears in no header."""

BY_NAME: Final = {
    "redis-7.0": REDIS_7_0,
    "redis-7.4": REDIS_7_4,
    "redis-8.6": REDIS_8_6,
    "redis-8.8": REDIS_8_8,
    "valkey-9": VALKEY_9,
    "valkey-9.0": VALKEY_9_0,
}
"""The versions that the rdb-format directive selects."""

HEADER_BYTES: Final = 9
MAGICS: Final = (b"REDIS", b"VALKEY")
NOT_RDB: Final = "Wrong signature: not an RDB file"
COMPRESSED_MAGIC: Final = b"VCS"
COMPRESSED: Final = "Unsupported: Valkey compressed the whole file. Save it again with `rdbcompression yes`"


def is_known(version: int) -> bool:
    """Whether `rdb-version-check strict` accepts this version."""
    return version <= REDIS_8_10 or VALKEY_9 <= version <= VALKEY_9_2


def is_newer_payload(payload: bytes) -> bool:
    """Whether the version of a valid DUMP payload is one that a replica or a reader of the AOF may refuse."""
    return payload[-10] > REDIS_7_0 or payload[-9] != 0


def has_templates(version: int) -> bool:
    """Whether this RDB version has template hashes."""
    return REDIS_8_10 <= version < VALKEY_9


def may_omit_checksum(version: int) -> bool:
    """Whether a DUMP payload may have zeros for a CRC, as those do in which Redis propagates HIMPORT SET."""
    return REDIS_8_8 <= version < VALKEY_9


def has_field_expiry(version: int) -> bool:
    """Whether a server with this RDB version supports hash field TTLs."""
    return version >= REDIS_7_4 or version == STARLING


def has_producers(version: int) -> bool:
    """Whether this RDB version has a stream type with idempotent producers."""
    return REDIS_8_6 <= version < VALKEY_9


def has_types_of(version: int | None, needed: int) -> bool:
    """Whether a server with this RDB version is known to have the types that version `needed` adds."""
    return not needed or version == STARLING or (version is not None and needed <= version < VALKEY_9)


def has_short_backlens(version: int) -> bool:
    """Whether a server with this RDB version expects the short form of listpack backlens (see packed.py)."""
    return REDIS_8_8 <= version <= VALKEY_9


def of_valkey(release: bytes) -> int:
    """Returns the version to write for a Valkey release such as b"9.1.0"."""
    numbers = tuple(map(int, re.findall(rb"\d{1,9}", release)[:2]))
    return VALKEY_9 if numbers >= (9, 1) else VALKEY_9_0 if numbers >= (9,) else REDIS_7_2


def header(version: int) -> bytes:
    """Returns the first bytes of an RDB file."""
    return b"VALKEY%03d" % VALKEY_9 if version >= VALKEY_9 else b"REDIS%04d" % (version or REDIS_7_0)


def may_be_header(start: bytes) -> bool:
    """Whether `start`, of at most HEADER_BYTES bytes, is an RDB header or the beginning of one."""
    return any(
        magic.startswith(start) or (start.startswith(magic) and start[len(magic) :].isdigit())
        for magic in MAGICS
    )


def parse_header(start: bytes, *, relaxed: bool = False) -> int:
    """Returns the version in an RDB file's first HEADER_BYTES bytes.

    Raises UnsupportedPayload for an unknown version, unless `relaxed` is set, and CorruptPayload if the bytes
    are no RDB header.
    """
    if start.startswith(COMPRESSED_MAGIC):
        raise UnsupportedPayload(COMPRESSED)
    if len(start) != HEADER_BYTES or not may_be_header(start):
        raise CorruptPayload(NOT_RDB)
    version = int(start.removeprefix(b"REDIS").removeprefix(b"VALKEY"))
    fits_magic = start.startswith(b"VALKEY") == (version >= VALKEY_9)
    if not (version and fits_magic and (relaxed or is_known(version))):
        raise UnsupportedPayload(f"Can't handle RDB format version {version}")
    return version
