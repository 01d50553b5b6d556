"""The payload of FUNCTION DUMP: the libraries' source code in RDB format, a version and a checksum."""

from __future__ import annotations

from collections.abc import Sequence

from starling.protocol.rdb import codes
from starling.protocol.rdb.encode import write_functions
from starling.protocol.rdb.errors import CorruptPayload
from starling.protocol.rdb.records import RDB_VERSION
from starling.protocol.rdb.source import open_payload
from starling.protocol.rdb.writer import Writer


def dump_functions(libraries: Sequence[bytes], *, compress: bool = True) -> bytes:
    """Returns the FUNCTION DUMP payload for the libraries' source code. `compress` allows LZF compression."""
    writer = Writer(compress, RDB_VERSION)
    write_functions(writer, libraries)
    return writer.payload(RDB_VERSION)


def parse_functions(payload: bytes, *, relaxed: bool = False) -> list[bytes]:
    """Returns the source code of each library in a payload. Raises BadFooter or another CorruptPayload."""
    source, libraries = open_payload(payload, checksum=True, relaxed=relaxed), []
    while source.position < source.end:
        if source.byte() != codes.FUNCTION_2:
            raise CorruptPayload("given type is not a function")
        libraries.append(source.string())
    return libraries
