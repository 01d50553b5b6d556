from __future__ import annotations

import tomllib
from pathlib import Path

from starling.cluster.spec.version import STARLING_VERSION
from tests.support.local import Local


def test_the_distribution_has_this_version() -> None:
    project = tomllib.loads((Path(__file__).parents[3] / "pyproject.toml").read_text())["project"]
    assert project["version"] == STARLING_VERSION


def test_a_directive_changes_the_version_wherever_clients_look() -> None:
    local = Local(protocol=3)
    both = "redis.REDIS_VERSION .. ' ' .. redis.REDIS_VERSION_NUM"
    library = f"""#!lua name=library
        local loaded = {both}
        redis.register_function('versions', function() return {{loaded, {both}}} end)"""
    for setting, version, number in (
        ("", b"8.4.0", 0x80400),
        ("7.4", b"7.4.7", 0x70407),
        ("8.4", b"8.4.0", 0x80400),
    ):
        assert not setting or local.call("CONFIG", "SET", "reported-redis-version", setting) == b"OK"
        assert b"redis_version:%b\r\n" % version in local.raw("INFO")
        assert version in local.raw("HELLO") and version in local.raw("LOLWUT")
        local.call("FUNCTION", "LOAD", "REPLACE", library)
        seen = [local.call("EVAL", f"return {both}", 0), *local.call("FCALL", "versions", 0)]
        assert seen == [b"%b %d" % (version, number)] * 3
        assert local.raw("CONFIG", "SET", "reported-redis-version", "9.0").startswith(b"-ERR")
