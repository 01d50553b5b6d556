"""Reads the memory limit of this process's cgroup. Other systems lack these files, and so have no limit.

Source: https://docs.kernel.org/admin-guide/cgroup-v2.html and cgroup-v1/memory.html
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from typing import NamedTuple

from starling.cluster.node.runtime.errors import RESOURCE_ERRORS
from starling.cluster.node.world import Files

_NO_LIMIT_BYTES = 1 << 60
"""cgroup v1 reports a number above this instead of "max"."""


class CgroupMemory(NamedTuple):
    """`used_bytes` covers all processes of the cgroup, but not the page cache, which the kernel can drop."""

    limit_bytes: int
    used_bytes: int


class _Layout(NamedTuple):
    root: str
    limit: str
    usage: str
    caches: tuple[bytes, bytes]


_V1 = _Layout(
    "/sys/fs/cgroup/memory",
    "memory.limit_in_bytes",
    "memory.usage_in_bytes",
    (b"total_active_file", b"total_inactive_file"),
)
_V2 = _Layout("/sys/fs/cgroup", "memory.max", "memory.current", (b"active_file", b"inactive_file"))


def cgroup_memory(files: Files) -> CgroupMemory | None:
    """Returns the memory of this process's cgroup, or of the ancestor with the least room. Returns None if
    none has a limit. A limit can change at any time, as when a pod is resized.
    """
    found: list[CgroupMemory] = []
    with suppress(*RESOURCE_ERRORS, ValueError):
        for folder, layout in _folders(files):
            limit = (files.read(f"{folder}/{layout.limit}") or b"").strip()
            if limit.isdigit() and int(limit) < _NO_LIMIT_BYTES:
                found.append(CgroupMemory(int(limit), _used_bytes(files, folder, layout)))
    return min(found, key=lambda each: each.limit_bytes - each.used_bytes, default=None)


def fits_cgroup(files: Files, size_bytes: int) -> bool:
    """Returns whether this much more memory would stay within the limit, if there is one."""
    cgroup = cgroup_memory(files)
    return cgroup is None or cgroup.used_bytes + size_bytes < cgroup.limit_bytes


def _folders(files: Files) -> Iterator[tuple[str, _Layout]]:
    """Yields the cgroup's folder and its ancestors. A container may have only its own, at the root."""
    for line in (files.read("/proc/self/cgroup") or b"").decode(errors="surrogateescape").splitlines():
        _, controllers, path = line.split(":", 2)
        if not controllers or "memory" in controllers.split(","):
            layout, names = _V1 if controllers else _V2, list(filter(None, path.split("/")))
            for depth in range(len(names), -1, -1):
                yield "/".join([layout.root, *names[:depth]]), layout


def _used_bytes(files: Files, folder: str, layout: _Layout) -> int:
    fields = (files.read(f"{folder}/memory.stat") or b"").split()
    stats = dict(zip(fields[::2], fields[1::2], strict=False))
    cached_bytes = sum(int(stats.get(name, 0)) for name in layout.caches)
    return max(int(files.read(f"{folder}/{layout.usage}") or 0) - cached_bytes, 0)
