"""Compaction rules with real processes, where the tools replay only some keys."""

import re
import shlex

import pytest

from starling.testing import Server
from tests.tools.undo.rule_cases import CASES, RULES

pytestmark = pytest.mark.e2e

EMPTIED = "TS.MADD s 1 1 s 11 2; TS.DEL s 11 11"


def send(client, prefix, requests):
    for each in filter(str.strip, re.split(r"[;|]", requests)):
        client.execute_command(*re.sub(r"\b([sdefx])\b", rf"{prefix}:\1", each).split())


def series(client):
    found = {}
    for key in client.keys("*:*"):
        info = client.ts().info(key)
        found[key] = client.execute_command("TS.RANGE", key, "-", "+", "LATEST"), info.source_key, info.rules
    return found


@pytest.fixture
def model():
    with Server() as server:
        yield server.client()


@pytest.mark.parametrize("has_flush", [False, True])
def test_undo_finds_the_keys_that_no_bad_write_names(server, model, starling, has_flush):
    cases = [each for each in CASES.values() if (each[0] == "FLUSHALL") == has_flush]
    for prefix, (_, later) in enumerate(cases):
        send(server.client, prefix, RULES)
        send(model, prefix, f"{RULES};{later}")
    start = server.mark()
    for prefix, (bad, _) in enumerate(cases):
        send(server.client, prefix, bad)
    end = server.mark()
    for prefix, (_, later) in enumerate(cases):
        send(server.client, prefix, later)
    damaged = series(server.client)

    output = server.undo(start, end, "--match", "*:*")
    assert "conflict" not in output and series(server.client) == series(model)
    assert "nothing to undo" in server.undo(start, end, "--match", "*:*")
    starling(*shlex.split(re.search(r"run `starling (.*)`", output)[1]), "--yes")
    assert series(server.client) == damaged


def test_the_writes_of_a_rule_are_logged_but_name_no_bad_write(server, model):
    client = server.client
    send(client, "a", RULES)
    start = server.mark()
    send(client, "a", "TS.ADD s 31 8; DEL d; TS.ADD s 41 16")
    log = server.log("--from", start, "--match", "a:d")
    assert [(each["command"][0], each.get("origin")) for each in log] == [("TS.ADD", "RULE"), ("DEL", None)]
    server.undo(start, server.mark(), "--match", "a:d")
    send(model, "a", f"{RULES}; TS.ADD s 31 8; TS.ADD s 41 16")
    assert series(client) == series(model)


def test_restore_brings_back_rules_and_open_buckets(archived, starling):
    with Server() as source, Server() as target:
        client = source.client()
        # The stream will not name a:d, whose last bucket the source's next sample opens again.
        send(client, "a", f"TS.CREATE s; TS.CREATE d; TS.CREATERULE s d AGGREGATION sum 10; {EMPTIED}")
        send(client, "b", RULES)
        server = archived(source)
        server.mark()
        send(client, "a", "TS.ADD s 2 4")
        at_first, first = server.mark(), series(client)
        send(client, "b", "TS.ADD s 31 8; RENAME d x; TS.ADD s 41 16")
        at, expected = server.mark(), series(client)
        place = server.running.place

        assert "warning" not in starling(
            "restore", f"127.0.0.1:{target.port}", place, "--at", at_first, "--yes"
        )
        assert series(target.client()) == first
        client.flushall()
        for pattern in ("*:s", "*:[dex]"):
            output = starling(
                "restore", f"127.0.0.1:{source.port}", place, "--at", at, "--match", pattern, "--yes"
            )
            assert "leaves out the other end of a compaction rule" in output
        assert series(client) == expected
