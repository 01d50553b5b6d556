from __future__ import annotations

import pytest

from starling.tools.bench.harness.results import Plan
from starling.tools.bench.harness.servers import RunningServer
from starling.tools.bench.sections import commands
from starling.tools.bench.sections.commands import COMMANDS, fill_pool, fill_queue, make_data, run_commands
from tests.tools.bench.conftest import REDIS_STAND_IN, LocalClient, needs_redis_benchmark


def test_every_command_finds_its_data() -> None:
    client = LocalClient()
    make_data(client, 20)
    server = RunningServer(REDIS_STAND_IN, 7000, client)
    fill_queue(server, 1)
    fill_pool(server, 1)
    for args in COMMANDS.values():
        reply = client.local.call(*args.replace("__rand_int__", "000000000007").split())
        assert reply not in (None, [])
        assert not (isinstance(reply, bytes) and reply.startswith(b"ERR"))
    assert client.call("EXISTS", "queue", "pool") == 0


@needs_redis_benchmark
@pytest.mark.slow
def test_each_command_runs_unpipelined_and_at_depth_16(plan: Plan, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(commands, "COMMANDS", {"PING": COMMANDS["PING"], "SPOP": COMMANDS["SPOP"]})
    assert [row.title for row in run_commands(plan)] == [
        "PING", "PING, pipeline 16", "SPOP", "SPOP, pipeline 16"
    ]  # fmt: skip
