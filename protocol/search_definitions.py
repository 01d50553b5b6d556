"""The definitions of search indexes in RDB files and replication streams. See docs/reference/formats.md."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from starling.protocol.resp.primitives import encode_command
from starling.protocol.resp.reader import Limits, ProtocolError, RequestReader

AUX_FIELD: Final = b"search-indexes"
"""A series of RESP arrays. Readers skip those with an unknown first element, so new kinds can be added."""
REDIS_MODULE_TYPE: Final = "ft_index0"
"""The module data in which Redis saves its own definitions."""

_RECORDS: Final = (b"FT.CREATE", b"FT.ALTER", b"FT.ALIASADD")
_PUBLIC_NAMES: Final = {
    b"FT._CREATEIFNX": b"FT.CREATE",
    b"FT._ALTERIFNX": b"FT.ALTER",
    b"FT._ALIASADDIFNX": b"FT.ALIASADD",
    b"FT._ALIASDELIFX": b"FT.ALIASDEL",
    b"FT._DROPINDEXIFX": b"FT.DROPINDEX",
    b"FT._DROPIFX": b"FT.DROPINDEX",
}
_CHANGES: Final = {*_PUBLIC_NAMES.values(), b"FT.ALIASUPDATE", b"FT.SYNUPDATE", b"FT.DICTADD", b"FT.DICTDEL"}


def encode(commands: Iterable[list[bytes]]) -> bytes:
    return b"".join(map(encode_command, commands))


def decode(field: bytes) -> list[list[bytes]]:
    """Returns the requests that recreate the definitions. Raises ValueError if the field is damaged."""
    reader = RequestReader(Limits(2**63 - 1, 2**63 - 1))
    reader.feed(field)
    try:
        records = list(iter(reader.next, None))
    except ProtocolError:
        records = []
    if encode(records) != field:
        raise ValueError("the definitions of the search indexes are damaged")
    return [each for each in records if len(each) > 2 and each[0] in _RECORDS]


def definition_change(argv: list[bytes]) -> list[bytes] | None:
    """Returns a propagated FT command as a client would send it, or None for one that can change keys.

    RediSearch propagates internal names, with a further underscore in a cluster.
    """
    name = argv[0].upper().removeprefix(b"_")
    public = _PUBLIC_NAMES.get(name, name)
    if public not in _CHANGES or len(argv) < 2:
        return None
    if public != b"FT.DROPINDEX":
        return [public, *argv[1:]]
    options = [each.upper() for each in argv[2:]]
    deletes = not any(options) if name == b"FT._DROPIFX" else b"DD" in options
    return None if deletes else [public, argv[1]]
