"""Tests for finding the newest Redis and Valkey."""

from __future__ import annotations

from pathlib import Path

import pytest

from starling.tools.bench.harness.peers import newest_peers
from starling.tools.bench.harness.servers import Program
from starling.tools.lib.errors import AdminError


def install(folder: Path, program: str, version_text: str) -> tuple[str]:
    path = folder / "bin" / program
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/sh\necho {version_text}\n")
    path.chmod(0o755)
    return (str(path),)


def test_newest_of_each_is_found_in_the_folder_or_on_path(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("STARLING_PEERS", str(tmp_path / "peers"))
    monkeypatch.setenv("PATH", str(tmp_path / "bin"))
    with pytest.raises(AdminError, match="run make peers"):
        newest_peers()
    install(tmp_path, "redis-server", "Redis server v=7.0.15")
    install(tmp_path / "peers" / "redis-8.8", "redis-server", "Redis server v=8.8.0")
    install(tmp_path / "peers" / "valkey", "redis-server", "Valkey server v=9.1.0")
    redis = install(tmp_path / "peers" / "redis-8.10", "redis-server", "Redis server v=8.10.1")
    assert newest_peers() == {Program("Redis", redis): "8.10.1"}
    valkey = install(tmp_path, "valkey-server", "Valkey server v=9.1.0")
    assert newest_peers()[Program("Valkey", valkey)] == "9.1.0"
