"""Makes a new manifest from the files in an AOF directory, for when the present one is damaged."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from starling.protocol.aof_check import AofBytes, continues, finish
from starling.protocol.aof_manifest import BASE, INCREMENT, AofFile, Manifest, file_named

MANIFEST_SUFFIX = ".manifest"


def bytes_of(path: Path, synced_bytes: int | None = None) -> AofBytes:
    def read(start: int, end: int) -> bytes:
        with path.open("rb") as file:
            file.seek(start)
            return file.read(end - start)

    return AofBytes(read, path.stat().st_size, synced_bytes)


def files_beside(manifest: Path, kind: str) -> list[AofFile]:
    """Returns the base or incremental files that have this manifest's prefix, from the oldest on."""
    prefix = manifest.name.removesuffix(MANIFEST_SUFFIX)
    found = (file_named(each.name) for each in manifest.parent.iterdir())
    ours = (each for each in found if each and each.kind == kind and each.name.rsplit(".", 3)[0] == prefix)
    return sorted(ours, key=lambda each: each.sequence)


def increment_after(manifest: Path, crc: int) -> AofFile | None:
    """Returns the newest incremental file whose checksums continue from `crc`."""
    files = reversed(files_beside(manifest, INCREMENT))
    return next(
        (each for each in files if finish(continues(bytes_of(manifest.parent / each.name), crc))), None
    )


def rebuilt_manifest(path: Path, crc_after: Callable[[Path], int]) -> Manifest:
    """Lists the newest base file that has its incremental file. Without checksums, as in Redis's AOF, nothing
    shows which files belong together, so it lists the newest base file and the incremental files since.
    """
    bases = files_beside(path, BASE)
    increments = files_beside(path, INCREMENT)
    for base in reversed(bases):
        if first := increment_after(path, crc_after(path.parent / base.name)):
            # A later file may be from an unfinished rewrite, and repeat writes. Redis begins none of those.
            later = [each for each in increments if each.sequence > first.sequence and base is bases[-1]]
            return Manifest(base, [first, *later])
    if len(bases) == 1 and len(increments) > 1 and not (path.parent / increments[-1].name).stat().st_size:
        # A rewrite retains the older file for replicas. Its writes are in the base file, if that is later.
        increments = [each for each in increments if each.sequence >= bases[0].sequence] or increments[-1:]
    return Manifest(bases[-1] if bases else None, increments)
