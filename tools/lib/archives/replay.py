"""Turns a restore point into RDB files. A temporary node loads each shard's part as its AOF."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import chain
from pathlib import Path
from typing import Any

from starling.protocol.keyslot import key_slot
from starling.protocol.rdb.file_records import AuxField, FunctionLibrary
from starling.tools.lib.archives.download import BASE, STREAM
from starling.tools.lib.archives.points import Share
from starling.tools.lib.archives.temporary_node import replayed
from starling.tools.lib.bulk.reading.inputs import InputFile
from starling.tools.lib.bulk.reading.rdb_file import RdbFile


def restore_files(shares: Sequence[Share], folder: Path) -> list[InputFile]:
    """Takes what download() has written. It needs the memory of one shard at a time."""
    files: dict[str, InputFile] = {}
    libraries: set[str] = set()
    for share in shares:
        with replayed(folder, share.shard) as client:
            # A library that is being replaced can differ between shards, so the first one's counts.
            names = {_library_name(each) for each in client.function_list()}
            for name in names & libraries:
                client.function_delete(name)
            libraries |= names
            client.save()
        for name in (BASE, STREAM):
            (folder / share.shard.stream / "aof" / name).unlink()
        path = (folder / share.shard.stream / "dump.rdb").rename(folder / f"{share.shard.stream}.rdb")
        files[share.shard.stream] = InputFile(RdbFile(path), owned=share.slots)
    for share in shares:
        files[share.shard.stream].skipped = _left_to_sources(share, files)
    return [*files.values()]


def _library_name(library: Any) -> str:
    fields = library if isinstance(library, dict) else dict(zip(library[::2], library[1::2], strict=True))
    return str(fields[b"library_name"], "ascii")


def _left_to_sources(share: Share, files: dict[str, InputFile]) -> set[bytes]:
    """Of a slot that is moving here, the source's keys count, and so do its deletions that are in doubt."""
    keys: set[bytes] = set()
    for source in {each.stream: each for each in share.arriving.values()}.values():
        parts = (
            each
            for each in files[source.stream].rdb.parts()
            if not isinstance(each, AuxField | FunctionLibrary)
        )
        held = chain((each.key for each in parts), (each.encode("latin-1") for each in source.state.in_doubt))
        keys.update(key for key in held if share.arriving.get(key_slot(key)) is source)
    return keys
