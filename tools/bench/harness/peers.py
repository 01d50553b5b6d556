"""Finds the newest installed Redis and Valkey."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
from collections.abc import Sequence
from pathlib import Path

from starling.tools.bench.harness.servers import REFERENCE, Program
from starling.tools.lib.errors import AdminError

PEERS = ("Redis", "Valkey")
MODULES_VARIABLE = "STARLING_MODULES_SERVER"


def newest_peers() -> dict[Program, str]:
    """Returns the newest Redis and Valkey, with their versions, from the folder of `make peers` and from
    PATH. Raises AdminError if neither is installed.
    """
    folder = Path(os.environ.get("STARLING_PEERS") or Path.home() / ".cache" / "starling" / "peers")
    peers = {}
    for name in PEERS:
        program = f"{name.lower()}-server"
        paths = [*map(str, folder.absolute().glob(f"*/bin/{program}")), shutil.which(program)]
        found = [(version, path) for path in paths if path and (version := _version(name, path))]
        if found:
            version, path = max(found)
            peers[Program(name, (path,))] = ".".join(map(str, version))
    if not peers:
        raise AdminError(f"neither redis-server nor valkey-server is in {folder} or on PATH (run make peers)")
    return peers


def with_newest_redis(programs: Sequence[Program], oldest: tuple[int, int]) -> tuple[list[Program], str]:
    """Returns the programs with the newest Redis as the only peer, and its version. Raises AdminError if it
    is older than `oldest`.
    """
    for peer, version in newest_peers().items():
        if peer.name == "Redis" and tuple(map(int, version.split("."))) >= oldest:
            builds = [each for each in programs if each.is_starling]
            return [*builds, Program(REFERENCE, peer.command)], version
    raise AdminError(f"skipped: Redis {oldest[0]}.{oldest[1]} or newer is not installed (run make peers)")


def with_modules_server(programs: Sequence[Program]) -> list[Program]:
    """Returns Starling's builds, and the Redis with modules that the environment names, if it names one."""
    builds, name = [each for each in programs if each.is_starling], os.environ.get(MODULES_VARIABLE)
    if not name:
        return builds
    if (path := shutil.which(name)) is None:
        raise AdminError(f"{MODULES_VARIABLE} must name a program, but {name} is not executable")
    return [*builds, Program("Redis", (str(Path(path).absolute()),))]


def _version(name: str, path: str) -> tuple[int, ...]:
    """Returns a server's version, or () if it does not run. Valkey's `redis-server` link is no Redis."""
    try:
        text = subprocess.run([path, "--version"], capture_output=True, text=True, timeout=60).stdout
    except OSError, subprocess.TimeoutExpired:
        return ()
    match = re.search(r"v=(\d+)\.(\d+)\.(\d+)", text)
    return tuple(map(int, match.groups())) if match and (name != "Redis" or name in text) else ()
