"""What a node needs from its disk to recognize the torn tail of an AOF, and to cut it off."""

from __future__ import annotations

from functools import partial

from starling.cluster.node.runtime.log import Log
from starling.cluster.node.world import Files, World
from starling.protocol.aof import ANNOTATION_BYTES_MAX
from starling.protocol.aof_check import PART_BYTES, AofBytes, Steps, Verdict, cut_names, examine
from starling.protocol.aof_trailers import CHECKSUM


def bytes_of(files: Files, path: str, size_bytes: int) -> AofBytes:
    return AofBytes(partial(files.read_range, path), size_bytes, files.synced_bytes(path))


def examine_file(
    world: World, path: str, file: AofBytes, start: int, crc: int, *, always_syncs: bool
) -> Steps[Verdict]:
    """Like examine(). On a file system that cannot record fsyncs, a power cut must not stop the node either,
    so all that `appendfsync` may have left unsynced counts as such.
    """
    verdict = yield from examine(file, start, crc)
    is_damaged = verdict.changed or (verdict.error and not verdict.is_torn)
    if is_damaged and file.synced_bytes is None and _lacks_fsync_records(world, path):
        synced_bytes = _last_batch_start(file) if always_syncs else 0
        verdict = yield from examine(file._replace(synced_bytes=synced_bytes), start, crc)
    return verdict


def _lacks_fsync_records(world: World, path: str) -> bool:
    """A copied file has no record either, but no power cut has torn it."""
    probe = f"{path}.probe"
    try:
        world.open_append(probe, durable=False).close()
        is_lacking = world.files.synced_bytes(probe) is None
        world.files.remove(probe)
    except OSError:
        return False
    return is_lacking


def _last_batch_start(file: AofBytes) -> int:
    for at in reversed(range(0, file.size_bytes, PART_BYTES)):
        data = file.read(at, min(at + PART_BYTES + ANNOTATION_BYTES_MAX, file.size_bytes - 1))
        if ends := [each.end() for each in CHECKSUM.finditer(data)]:
            return at + ends[-1]
    return 0


def cut_tail(files: Files, log: Log, path: str, file: AofBytes, verdict: Verdict) -> None:
    """Moves a torn tail to a file of its own. Raises OSError."""
    name, offset = path.rpartition("/")[2], verdict.good_bytes
    if "MULTI" in str(verdict.error):
        log("warning", f"Revert incomplete MULTI/EXEC transaction from AOF file {name}")
    log("warning", f"!!! Warning: short read while loading the AOF file {name}!!!")
    log("warning", f"Truncating the AOF {name} at offset {offset}")
    kept = next(each for each in cut_names(path) if files.size_bytes(each) is None)
    try:
        files.write_atomically(kept, file.parts(offset, file.size_bytes))
        log("warning", f"The torn end of the AOF ({verdict.error}) is kept as {kept}")
    except OSError as error:  # A full disk may have torn the write, and the node must still start.
        log("warning", f"Can't keep the torn end of the AOF: {error.strerror}")
    files.truncate(path, offset)
    log("warning", f"AOF {name} loaded anyway because aof-load-truncated is enabled")
