"""Keeps downloads between runs, in one folder per item under ~/.cache/starling/containers."""

from __future__ import annotations

import fcntl
import hashlib
import inspect
import os
import platform
import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path

FOLDER = Path(os.environ.get("STARLING_CONTAINERS_CACHE") or Path.home() / ".cache/starling/containers")


def cached(name: str, make: Callable[..., None], *inputs: object, folder: Path = FOLDER) -> Path:
    """Returns the folder that `make(folder, *inputs)` has filled, and calls `make` only if necessary.

    The key covers the inputs and the source of `make`. It is written last, so interrupted work is redone.
    """
    key = hashlib.sha256(repr((inspect.getsource(make), inputs, platform.machine())).encode()).hexdigest()
    item, stamp = folder / name, folder / f"{name}.key"
    folder.mkdir(parents=True, exist_ok=True)
    with (folder / f"{name}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (item.is_dir() and stamp.exists() and stamp.read_text() == key):
            stamp.unlink(missing_ok=True)
            if item.exists():
                shutil.rmtree(item)
            item.mkdir()
            make(item, *inputs)
            stamp.write_text(key)
    return item


def fetch(*command: str | Path) -> None:
    """Runs a step that fills the cache, and includes its output in the error if it fails."""
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    assert done.returncode == 0, f"{command[0]} failed:\n{done.stdout[-4000:]}"


def debian(folder: Path, packages: tuple[str, ...] = ()) -> None:
    """Installs a minimal Debian 13 system with these packages in the folder."""
    include = [f"--include={','.join(packages)}"] if packages else []
    # mmdebstrap mounts /proc and /sys in the folder. The mount namespace removes them even if it is killed.
    fetch(
        *("unshare", "--mount", "mmdebstrap", "--variant=essential", "--dpkgopt=force-unsafe-io"),
        *("--dpkgopt=path-exclude=/usr/share/locale/*", "--dpkgopt=path-exclude=/usr/share/doc/*"),
        *(*include, "trixie", folder),
    )


def conda(folder: Path, packages: tuple[str, ...]) -> None:
    """Installs these conda-forge packages in the folder, which it replaces."""
    shutil.rmtree(folder)
    # Two micromamba processes corrupt each other's index cache.
    with (FOLDER / "micromamba.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        fetch(
            *("micromamba", "create", "--yes", "--quiet", "--always-copy", "--prefix", folder),
            *("--override-channels", "--channel", "conda-forge", *packages),
        )
