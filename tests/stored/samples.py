"""Packs and unpacks the samples. Each is a folder that a release has left, in `version_N/NAME.tar.xz`.

An archive keeps the bytes, modes and file times, which nodes compare. Its `expected.json` has what the
release itself answered before it stopped.
"""

from __future__ import annotations

import io
import json
import os
import re
import tarfile
import zlib
from collections.abc import Callable
from pathlib import Path
from typing import Any

FOLDER = Path(__file__).parent
RECORD = "expected.json"
PORTS = 9
"""A sample's cluster uses at most this many consecutive ports, from the record's `port`."""
_BUS_OFFSET = 10_000
_LEFT_OUT = ("node.log", "node.pid")
_ADDRESS = re.compile(rb"^[0-9a-f]{40} \S+", re.MULTILINE)
_CHECKSUM = re.compile(rb"(.* version \w+/\d+/\d+/)[0-9a-f]{8}(/[0-9a-f]{8} end 1\s*)", re.DOTALL)


def path_of(version: int, name: str) -> Path:
    return FOLDER / f"version_{version}" / f"{name}.tar.xz"


def versions(name: str) -> list[int]:
    """Returns the format versions that have this sample, newest first."""
    found = [int(path.parent.name.removeprefix("version_")) for path in FOLDER.glob(f"*/{name}.tar.xz")]
    assert found, f"there is no sample {name}"
    return sorted(found, reverse=True)


def pack(folder: Path, record: dict[str, Any], archive: Path) -> None:
    (folder / RECORD).write_text(json.dumps(record, indent=1, sort_keys=True))
    archive.parent.mkdir(exist_ok=True)
    files = [each for each in folder.rglob("*") if each.is_file() and each.name not in _LEFT_OUT]
    with tarfile.open(archive, "w:xz") as packed:
        # Unpacking in this order also keeps the order of the files' change times.
        for path in sorted(files, key=lambda each: each.stat().st_ctime_ns):
            entry = packed.gettarinfo(path, path.relative_to(folder).as_posix())
            entry.uid, entry.gid, entry.uname, entry.gname = 0, 0, "", ""
            content = b"" if entry.islnk() else path.read_bytes()
            if path.name.startswith("redis.conf"):  # CONFIG REWRITE writes absolute paths.
                content = content.replace(bytes(folder), b"/sample")
            entry.size = len(content)
            packed.addfile(entry, io.BytesIO(content))


def unpack(version: int, name: str, folder: Path) -> Any:
    """Unpacks a sample, and returns its record."""
    with tarfile.open(path_of(version, name)) as packed:
        packed.extraction_filter = getattr(tarfile, "data_filter", None)  # Python has it from 3.11.4.
        packed.extractall(folder)
    return json.loads((folder / RECORD).read_text())


def move_ports(folder: Path, old: int, new: int) -> None:
    """Makes the files of a cluster look as if its first port had been `new`."""

    def moved(number: re.Match[bytes]) -> bytes:
        port = int(number[0])
        is_ours = 0 <= port - old < PORTS or 0 <= port - old - _BUS_OFFSET < PORTS
        return b"%d" % (port + new - old) if is_ours else number[0]

    def in_text(text: bytes) -> bytes:
        return re.sub(rb"\b\d{5}\b", moved, text)

    def in_nodes_conf(text: bytes) -> bytes:
        text = _ADDRESS.sub(lambda line: in_text(line[0]), text)  # A slot can have the number of a port.
        parts = _CHECKSUM.fullmatch(text)
        return b"%s%08x%s" % (parts[1], zlib.crc32(parts[1]), parts[2]) if parts else text

    for path in (*folder.glob("cluster.json"), *folder.glob("*/redis.conf*")):
        _edit(path, in_text)
    # Some of these are hard links to one file.
    for path in {each.stat().st_ino: each for each in folder.glob("*/nodes.conf*")}.values():
        if _ADDRESS.match(path.read_bytes()):
            _edit(path, in_nodes_conf)
    # The two ranges can overlap.
    nodes = {path: in_text(path.name.encode()).decode() for path in folder.iterdir() if path.name.isdecimal()}
    for path in sorted(nodes, reverse=new > old):
        path.rename(folder / nodes[path])


def _edit(path: Path, change: Callable[[bytes], bytes]) -> None:
    before = path.stat()
    path.write_bytes(change(path.read_bytes()))
    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))
