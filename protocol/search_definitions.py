"""The definitions of search indexes in RDB files and replication streams. See docs/internals/formats.md."""

from __future__ import annotations

from collections.abc import Iterable
from hashlib import sha256
from typing import Final, NamedTuple

from starling.protocol.resp.primitives import encode_command
from starling.protocol.resp.reader import Limits, ProtocolError, RequestReader

AUX_FIELD: Final = b"search-indexes"
"""A series of RESP arrays. Readers skip those with an unknown first element, so new kinds can be added."""
REDIS_MODULE_TYPE: Final = "ft_index0"
"""The module data in which Redis saves its own definitions."""
DEFINE: Final = b"FT._DEFINE"
"""The command with which a sharded cluster propagates all definitions, in the format of AUX_FIELD."""
VAMANA: Final = "SVS-VAMANA"

_STAMP: Final = b"STAMP"
_CHANGE_IDS_MAX: Final = 32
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


def _records(field: bytes) -> list[list[bytes]]:
    reader = RequestReader(Limits(2**63 - 1, 2**63 - 1))
    reader.feed(field)
    try:
        records = list(iter(reader.next, None))
    except ProtocolError:
        records = []
    if encode(records) != field:
        raise ValueError("the definitions of the search indexes are damaged")
    return [each for each in records if len(each) > 2]


class Stamp(NamedTuple):
    """Orders the versions of a sharded cluster's definitions."""

    term: int = 0
    counter: int = 0
    change_ids: tuple[bytes, ...] = ()
    """That of the first change identifies the cluster. Those of the latest ones make a retry harmless."""

    @property
    def origin(self) -> str:
        """Identifies the sharded cluster, or is "" if no such cluster has made the definitions."""
        return b"".join(self.change_ids[:1]).hex()

    def next(self, config_epoch: int, now_ms: int, change_id: bytes) -> Stamp:
        """With the time in it, a node that has lost a change in a crash does not use its counter again."""
        ids = (*self.change_ids[:1], *(*self.change_ids[1:], change_id)[-_CHANGE_IDS_MAX:])
        return Stamp(max(self.term, config_epoch), max(self.counter + 1, now_ms), ids)


NO_STAMP: Final = Stamp()


class Definitions:
    """All indexes and aliases at one time. Of two, the newer has the greater `version`."""

    def __init__(self, requests: list[list[bytes]], stamp: Stamp = NO_STAMP) -> None:
        self.requests, self.stamp = requests, stamp
        self.encoded = encode(requests)
        digest = sha256(self.encoded).hexdigest()[:16] if requests else ""
        self.version = f"{stamp.term:016x}{stamp.counter:016x}{digest}".encode()
        if stamp.counter:
            self.encoded += encode([[_STAMP, b"%d" % stamp.term, b"%d" % stamp.counter, *stamp.change_ids]])
        self.indexes: dict[bytes, list[list[bytes]]] = {}
        """The FT.CREATE and FT.ALTER requests of each index."""
        self.aliases: dict[bytes, bytes] = {}
        for request in requests:
            if request[0] == b"FT.ALIASADD":
                self.aliases[request[1]] = request[2]
            else:
                self.indexes.setdefault(request[1], []).append(request)

    @classmethod
    def decode(cls, field: bytes) -> Definitions:
        """Raises ValueError if the field is damaged."""
        records = _records(field)
        stamps = [Stamp(int(each[1]), int(each[2]), (*each[3:],)) for each in records if each[0] == _STAMP]
        return cls([each for each in records if each[0] in _RECORDS], *stamps[:1])

    def of_index(self, name: bytes) -> list[list[bytes]]:
        """Returns the requests of the index with this name or alias, or none."""
        return self.indexes.get(name) or self.indexes.get(self.aliases.get(name, name), [])

    def aof_commands(self) -> bytes:
        return encode([[DEFINE, self.encoded]]) if self.stamp.counter else self.encoded


NO_DEFINITIONS: Final = Definitions([])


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
