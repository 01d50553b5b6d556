"""Tests that the hints redis-cli derives from COMMAND DOCS are the same as with a real redis-server."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from tests.conftest import needs_redis
from tests.e2e.terminal import Terminal
from tests.support import connecting
from tests.support.oracle import Oracle
from tests.support.process import Start, ready

pytestmark = [pytest.mark.e2e, pytest.mark.parity, needs_redis]

TYPED = [
    "get ",
    "set ",
    "SET key value ",
    "getex key ",
    "zadd key ",
    "zrange key 0 -1 ",
    "zunionstore ",
    "hset key field ",
    "lpos key element ",
    "lmpop 2 a b ",
    "blmove ",
    "bitfield key ",
    "xadd key ",
    "xread ",
    "xautoclaim key group ",
    "xgroup create ",
    "geosearch key ",
    "sort key ",
    "copy a ",
    "migrate ",
    "restore key ",
    "lcs a b ",
    "object encoding ",
    "memory usage ",
    "client kill ",
    "cluster setslot 1 ",
    "config set ",
]
NEWER = (
    "[KEEPREF|DELREF|ACKED] [IDMPAUTO producer-id|IDMP producer-id idempotent-id] ",
    "[MAXCOUNT maxcount] [MAXSIZE maxsize] ",
    "|IFEQ ifeq-value|IFNE ifne-value|IFDEQ ifdeq-digest|IFDNE ifdne-digest",
    "|COUNT",
    " [TIMEOUT timeout]",
)
"""Command options that Redis 7.0 does not have. They are removed from Starling's hints before the
comparison.
"""


def without_newer(hint: str) -> str:
    for options in NEWER:
        hint = hint.replace(options, "")
    return hint


def hints(port: int, home: Path, *options: str) -> dict[str, str]:
    with Terminal(port, home, *options) as terminal:
        return {text: terminal.hint(text) for text in TYPED}


def test_hints_match_redis(oracle: Oracle, start: Start, tmp_path: Path) -> None:
    _, client = ready(start)
    port = client.connection_pool.connection_kwargs["port"]
    client.close()
    ours, theirs = hints(port, tmp_path, *connecting.for_tools()), hints(oracle.port, tmp_path)
    # Newer options have changed the structure of these hints, which only have to keep Redis 7.0's keywords.
    for typed in ("client kill ", "geosearch key "):
        our_words, their_words = (set(re.findall("[A-Z]+", each.pop(typed))) for each in (ours, theirs))
        assert our_words > their_words > set()
    assert {typed: without_newer(hint) for typed, hint in ours.items()} == theirs
    assert ours["zadd key "] == "[NX|XX] [GT|LT] [CH] [INCR] score member [score member ...]"
    assert all(ours.values())


def test_hints_for_a_command_newer_than_redis_cli(start: Start, tmp_path: Path) -> None:
    """redis-cli 7.0 has no built-in hint for HEXPIRE, so this one must come from the node."""
    _, client = ready(start)
    port = client.connection_pool.connection_kwargs["port"]
    client.close()
    with Terminal(port, tmp_path, *connecting.for_tools()) as terminal:
        assert terminal.hint("hexpire key ") == "seconds [NX|XX|GT|LT] FIELDS numfields field [field ...]"
