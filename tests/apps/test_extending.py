"""Runs the examples of docs/extending.md on a primary whose replica does not load them."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any

import pytest
import redis

from tests.support.process import ROOT, Start, ready

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("apps")]

EXAMPLES = ROOT / "docs" / "examples"
LIBRARIES = [arg for path in sorted(EXAMPLES.glob("*.py")) for arg in ("--load-library", str(path))]


def test_the_page_quotes_each_example_file() -> None:
    page = (ROOT / "docs" / "extending.md").read_text()
    shown = re.findall(r"```python\n(.*?)```", page, re.DOTALL)
    files = sorted(EXAMPLES.glob("*.py"))
    sources = [[path for path in files if block in path.read_text()] for block in shown]
    assert sorted(sources) == [[path] for path in files]


def test_commands_and_functions_in_python(start: Start) -> None:
    _, client = ready(start, "--save", "", *LIBRARIES)
    process, replica = ready(start, "--save", "")
    replica.replicaof("127.0.0.1", client.get_connection_kwargs()["port"])

    execute: Callable[..., Any] = client.execute_command
    assert [execute("RATELIMIT", "user", 2, 60_000) for _ in range(3)] == [1, 0, -1]
    assert 0 < client.pttl("user") <= 60_000
    with pytest.raises(redis.ResponseError, match="not an integer"):
        execute("RATELIMIT", "user", "many", 60_000)

    for priority, job in ((5, "newsletter"), (1, "password-reset")):
        assert client.fcall("push_job", 1, "queue", priority, job) == 1
    assert client.fcall("take_job", 2, "queue", "begun") == "password-reset"
    assert client.hgetall("begun") == {"password-reset": "1.0"}
    assert client.fcall("finish_job", 1, "begun", "password-reset") == "OK"
    with pytest.raises(redis.ResponseError, match="this job was not begun"):
        client.fcall("finish_job", 1, "begun", "password-reset")
    with pytest.raises(redis.ResponseError, match="ValueError: not enough values"):
        client.fcall("push_job", 1, "queue", 1)

    assert client.wait(1, 10_000) == 1
    assert replica.zrange("queue", 0, -1) == ["newsletter"]
    assert replica.get("user") == "3"
    assert replica.exists("begun") == 0
    assert not [line for line in process.lines if "ratelimit" in line.lower() or "fcall" in line.lower()]
    client.close()
    replica.close()


def test_writes_through_ctx_db_reach_a_replica_and_the_aof(start: Start, tmp_path) -> None:
    primary, client = ready(start, "--save", "", "--appendonly", "yes", *LIBRARIES)
    _, replica = ready(start, "--save", "", folder=tmp_path / "replica")
    client.config_set("repl-diskless-sync-delay", 0)
    replica.replicaof("127.0.0.1", client.get_connection_kwargs()["port"])
    client.set("synced", 1)
    assert client.wait(1, 20_000) == 1

    token = client.execute_command("LEASE", "job", "ann", 600_000)
    assert client.execute_command("LEASE", "job", "bob", 600_000) is None
    assert client.execute_command("LEASE", "job", "ann", 900_000) == token
    expire_ms = client.pexpiretime("job")
    assert client.wait(1, 20_000) == 1
    primary.kill()

    _, restarted = ready(start, "--save", "", "--appendonly", "yes")
    for each in (replica, restarted):
        assert each.hgetall("job") == {"owner": "ann", "token": token}
        assert each.pexpiretime("job") == expire_ms
    for each in (client, replica, restarted):
        each.close()
