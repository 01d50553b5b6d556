"""Async clients under the runners that applications use."""

import asyncio
import subprocess
import sys
from pathlib import Path

import pytest
import redis.asyncio

from starling.testing import Cluster, Server
from starling.tools.lib.local.processes import environment

pytestmark = pytest.mark.e2e

SUITE = """
import gc
import pytest

pytestmark = pytest.mark.{marker}

@pytest.fixture
def anyio_backend():
    return "asyncio"

@pytest.fixture(autouse=True)
def report_leaks():
    yield
    gc.collect()

@pytest.fixture
def client(starling_server):
    return starling_server.async_client(decode_responses=True)

async def test_client_of_a_synchronous_fixture(client):
    await client.pubsub().subscribe("channel")
    assert await client.echo("text") == "text"

async def test_dead_server(starling_server):
    assert await starling_server.async_client(single_connection_client=True).ping()
    starling_server.kill()

async def test_pipeline(starling_cluster):
    assert await starling_cluster.async_client().pipeline().incr("a").incr("b").execute() == [1, 1]

async def test_closed_by_the_test(starling_cluster):
    async with starling_cluster.async_cluster_client() as client:
        assert await client.incr("a") == 1
"""


@pytest.mark.parametrize(
    ("marker", "flags"),
    [
        ("asyncio", "--starling-tls --starling-password=p@ss/word"),
        pytest.param("asyncio(loop_scope='session')", "", marks=pytest.mark.release),
        ("anyio", ""),
    ],
)
def test_a_suite_ends_without_warnings(tmp_path: Path, marker: str, flags: str) -> None:
    (tmp_path / "test_app.py").write_text(SUITE.format(marker=marker))
    (tmp_path / "pytest.ini").write_text(
        "[pytest]\nstarling_primaries=1\nstarling_replicas=0\nasyncio_default_fixture_loop_scope=function\n"
    )
    command = [sys.executable, "-Walways::ResourceWarning", "-m", "pytest", "-Werror", *flags.split()]
    command += ["--basetemp", str(tmp_path / "temp")]
    done = subprocess.run(
        command, cwd=tmp_path, env=environment(), capture_output=True, text=True, check=False
    )
    assert (done.returncode, done.stderr) == (0, ""), done.stdout
    assert "4 passed" in done.stdout


def test_a_client_is_closed_with_its_loop_or_its_server() -> None:
    args = ["PING"] if redis.VERSION < (5, 3) else []  # Later versions deprecate the argument.
    with asyncio.Runner() as runner:
        with Server() as server:
            pools = [server.async_client().connection_pool for _ in range(2)]
            assert not asyncio.run(pools[0].get_connection(*args)).is_connected
            connection = runner.run(pools[1].get_connection(*args))
            assert connection.is_connected
        assert not connection.is_connected


def test_an_unsharded_cluster_that_stops_inside_the_loop() -> None:
    async def main() -> None:
        with Cluster(unsharded=True, password="secret") as cluster:
            plain, clustered = cluster.async_client(), cluster.async_cluster_client()
            assert (type(plain), type(clustered)) == (redis.asyncio.Redis, redis.asyncio.RedisCluster)
            await plain.mset({"a": 1, "b": 2})
            assert await clustered.get("b") == b"2"

    asyncio.run(main())
