"""Follows the keys that `--skip-unsupported` leaves out, through the source's snapshots and streams."""

from __future__ import annotations

import os
import tempfile
from collections import Counter
from collections.abc import Iterable
from contextlib import suppress

from starling.cluster.node.os.system import sync_file
from starling.cluster.spec.command import COMMANDS
from starling.protocol.keyslot import key_slot
from starling.protocol.rdb import codes, foreign
from starling.protocol.rdb.errors import CorruptPayload
from starling.protocol.rdb.module_data import read_id
from starling.protocol.rdb.source import open_payload
from starling.protocol.resp.primitives import encode_command
from starling.protocol.spread import NONE_SPREAD, Spread
from starling.protocol.value_types import declared_type
from starling.tools.lib.archives.writes import copy_database, written_keys
from starling.tools.lib.client.connection import Client, checked
from starling.tools.lib.console.stages import Findings
from starling.tools.lib.files.temporary import temporary_space
from starling.tools.lib.nodes.keyspace import in_database
from starling.tools.lib.nodes.spread import slot_in

_TTL_COMMANDS = frozenset(b"EXPIRE PEXPIRE EXPIREAT PEXPIREAT PERSIST".split())
_CARRIERS = frozenset(b"RENAME RENAMENX COPY MOVE".split())


def can_be_skipped(type_name: str) -> bool:
    """The writes to a key of a known type could not be told from those that create it anew."""
    return not type_name.endswith("metadata)") and "(encoding version" not in type_name


class SkippedKeys:
    """`names` has their databases on the source. A key stays there if its own commands have emptied it."""

    def __init__(self, spread: Spread = NONE_SPREAD) -> None:
        self._spread = spread
        self.names: set[tuple[int, bytes]] = set()

    def forget(self, slots: frozenset[int], database: int | None = None) -> None:
        self.names = {
            (index, key)
            for index, key in self.names
            if slot_in(self._spread, index, key_slot(key)) not in slots or database not in (None, index)
        }

    def filtered(
        self, writes: Iterable[tuple[int, list[bytes]]], slots: frozenset[int]
    ) -> Iterable[tuple[int, list[bytes]]]:
        """Yields a shard's writes for the target. A key that a skipped one replaces is deleted there."""
        for database, argv in writes:
            name = argv[0].upper()
            if name in (b"FLUSHALL", b"FLUSHDB"):
                self.forget(slots, database if name == b"FLUSHDB" else None)
            elif name == b"SWAPDB":
                other = {int(argv[1]): int(argv[2]), int(argv[2]): int(argv[1])}
                self.names = {(other.get(index, index), key) for index, key in self.names}
            elif (written := self._skipped_by(database, name, argv)) is not None:
                if written not in self.names:
                    self.names.add(written)
                    yield written[0], [b"DEL", written[1]]
                continue
            elif self.names and name not in _TTL_COMMANDS:
                self.names.difference_update((database, key) for key in written_keys([name, *argv[1:]]))
            yield database, argv

    def _skipped_by(self, database: int, name: bytes, argv: list[bytes]) -> tuple[int, bytes] | None:
        """Returns the key that has an unsupported type after a write, if there is one."""
        if name in _CARRIERS and (database, argv[1]) in self.names:
            if name == b"COPY":
                return copy_database(database, argv), argv[2]
            self.names.remove((database, argv[1]))
            return (int(argv[2]), argv[1]) if name == b"MOVE" else (database, argv[2])
        if name == b"RESTORE":
            return (database, argv[1]) if _is_foreign(argv[3]) else None
        # Another module may have the names of our commands, as Valkey's Bloom filters do.
        if b"." in name and argv[1:] and (database, argv[1]) in self.names and b"FT." not in name:
            return database, argv[1]
        is_known = name.lower() in COMMANDS or b"FT." in name
        return None if is_known or not (argv[1:] and foreign.type_of_command(name)) else (database, argv[1])

    def counts(self) -> Counter[int]:
        return Counter(database for database, _ in self.names)

    def findings(self) -> Findings:
        found = Findings()
        for database, key in sorted(self.names):
            found.add(database, key)
        return found

    def save(self, source: Client) -> str:
        """Writes the commands that restore the keys into a new file, and returns its name."""
        with temporary_space("the skipped keys"):
            descriptor, path = tempfile.mkstemp(".resp", "starling-skipped-")
            with os.fdopen(descriptor, "wb") as file:
                for database, key in sorted(self.names):
                    payload, expire_ms = checked(
                        in_database(source, database, [("DUMP", key), ("PEXPIRETIME", key)])
                    )
                    if payload:
                        file.write(encode_command([b"SELECT", b"%d" % database]))
                        file.write(
                            encode_command([b"RESTORE", key, b"%d" % max(expire_ms, 0), payload, b"ABSTTL"])
                        )
                file.flush()
                sync_file(descriptor)
        return path


def _is_foreign(payload: bytes) -> bool:
    with suppress(CorruptPayload):  # The target names the fault.
        source = open_payload(payload, checksum=False, relaxed=True)
        return source.byte() == codes.MODULE_2 and declared_type(read_id(source)[0]) is None
    return False
