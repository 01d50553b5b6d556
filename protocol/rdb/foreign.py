"""Names and skips the RDB contents that Starling cannot hold: module data and newer types.

Module data describes its own layout, so it can be skipped without the module.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from starling.protocol.rdb import codes, versions
from starling.protocol.rdb.module_data import read_fields, read_id, skip_fields, unpack_name
from starling.protocol.rdb.source import Source
from starling.protocol.value_types import declared_type

_MAY_BE_IGNORED: Final = 1


def is_foreign_key(source: Source, kind: int) -> bool:
    """Looks ahead to see whether the next key is a module's value that no declared type can load."""
    if kind != codes.MODULE_2:
        return False
    start = source.position
    source.skip_string()
    name, version = read_id(source)
    source.position = start
    return declared_type(name, version) is None


def new_type_name(kind: int, version: int) -> str:
    """Returns the name of a type whose layout is unknown, if this RDB version may have added it, or ""."""
    if version >= versions.VALKEY_9_2 and kind > codes.VALKEY_HASH_2:
        return "path hash" if kind == codes.VALKEY_PATH_HASH else f"{kind} (unknown)"
    if versions.has_templates(version) and kind > codes.HASH_TEMPLATE_ARRAY_REF:
        # Later versions give GCRA's number to another type.
        return "GCRA" if (kind, version) == (codes.GCRA, versions.REDIS_8_10) else f"{kind} (unknown)"
    return ""


def type_of_command(name: bytes) -> str:
    """Returns the type of the keys that a command unknown to Starling writes, or "" if that is not known."""
    name = name.upper()
    if name in (b"VADD", b"VREM", b"VSETATTR"):
        return "vectorset"
    module, dot, _ = name[:64].partition(b".")
    return f"{module.decode(errors='replace')} (module)" if dot else ""


def skip_value(source: Source, kind: int) -> str:
    """Skips a module's value, and returns the name of its type."""
    assert kind == codes.MODULE_2
    name, version = read_id(source)
    skip_fields(source)
    if declared_type(name) is not None:
        return f"{name} (encoding version {version})"
    return name if name == "vectorset" else f"{name} (module)"


def skip_module_aux(source: Source, on_string: Callable[[str, bytes], None] | None) -> str:
    """Skips module data that belongs to no key, such as search index definitions. Returns its type name."""
    name, _ = read_id(source)
    for field in read_fields(source):
        if on_string is not None and isinstance(field, bytes):
            on_string(name, field)
    return name


def skip_key_metadata(source: Source) -> str:
    """Skips the metadata that modules have attached to the next key.

    Returns a description of the metadata if its module forbids loading the key without it, else "".
    """
    required = ""
    for _ in range(source.length()):
        spec = int.from_bytes(source.take(4), "little")
        skip_fields(source)
        if not spec & _MAY_BE_IGNORED:
            required = f"{unpack_name(spec >> 8, 4)} (module metadata)"
    return required
