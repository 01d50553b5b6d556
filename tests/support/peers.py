"""Finds the newer Redis and Valkey releases that tests use as oracles beside Debian's Redis 7.0.

`make peers` installs them from conda-forge, one folder per release.
"""

from __future__ import annotations

import os
from pathlib import Path

import pytest

PEERS = ("redis-7.2", "redis-7.4", "redis-8.8", "valkey-9.1")
NEWEST = ("redis-8.8", "valkey-9.1")
NO_PEER = "a newer Redis or Valkey is not installed (run make peers)"

FOLDER = Path(os.environ.get("STARLING_PEERS") or Path.home() / ".cache" / "starling" / "peers")


def is_expected(peer: str) -> bool:
    """Returns whether a peer is installed, or must be."""
    return (FOLDER / peer).exists() or os.environ.get("STARLING_REQUIRE_PEERS") == "1"


def peer_program(peer: str, program: str = "server") -> str:
    """Returns the path of a peer's program, such as its "server", "cli" or "check-rdb".

    Skips the test if the peer is not installed, or fails it if STARLING_REQUIRE_PEERS=1.
    """
    return installed_program(peer, f"{peer.partition('-')[0]}-{program}")


def installed_program(peer: str, name: str) -> str:
    path = FOLDER / peer / "bin" / name
    if not path.exists():
        if os.environ.get("STARLING_REQUIRE_PEERS") == "1":
            pytest.fail(f"STARLING_REQUIRE_PEERS=1, but {path} is missing")
        pytest.skip(NO_PEER if peer in PEERS else f"{peer} is not installed (run make peers)")
    return str(path)


def modules_program() -> str:
    """Returns the path of a redis-server that has the JSON and Search modules, or skips the test."""
    return os.environ.get("STARLING_MODULES_SERVER") or pytest.skip("STARLING_MODULES_SERVER is not set")
