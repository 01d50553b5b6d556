from __future__ import annotations

import shutil
import socket
from collections.abc import Sequence

import pytest

from starling.tools.bench.harness import load
from starling.tools.bench.harness.load import Load, fill, fill_by, read_csv, run_benchmark
from starling.tools.bench.harness.servers import RunningServer, running
from starling.tools.lib.errors import AdminError
from tests.tools.bench.conftest import REDIS_STAND_IN, LocalClient, needs_redis_benchmark

CSV = (
    '"test","rps","avg_latency_ms","min_latency_ms","p50_latency_ms","p95_latency_ms",'
    '"p99_latency_ms","max_latency_ms"\n'
    '"GET","89686.10","0.283","0.104","0.271","0.327","0.535","1.879"\n'
)
CONNECTING_S = 0.3
CPU_S = 0.000004


def test_connection_time_is_excluded_from_the_result(monkeypatch: pytest.MonkeyPatch) -> None:
    """The fake server handles 100,000 requests per second, after a fixed delay for connecting."""
    counts: list[int] = []

    def run(args: Sequence[str]) -> dict[str, str]:
        counts.append(int(args[args.index("-n") + 1]))
        return {"rps": str(counts[-1] / (CONNECTING_S + counts[-1] / 100_000))}

    used_s = iter(range(100))
    prepared: list[int] = []
    monkeypatch.setattr(load, "run_benchmark", run)
    monkeypatch.setattr(load, "cpu_s", lambda _: next(used_s) // 2 * 0.5 + sum(counts) * CPU_S)
    requests = Load("SET", ["SET"], 0.5, prepare=lambda _, count: prepared.append(count))
    for _ in range(2):
        (reading,) = requests(RunningServer(REDIS_STAND_IN, 7000, LocalClient()))
        assert reading.value == pytest.approx(100_000, rel=0.01)
        assert reading.cpu_s == pytest.approx(CPU_S, rel=0.01)
    assert prepared == counts
    assert counts[-1] == pytest.approx(50_000, rel=0.01)
    # The second measurement needed only two runs, because the request count was already calibrated.
    assert counts[-2] == 50


@pytest.mark.parametrize(("count", "sent"), [(42, "48"), (48, "48")])
def test_only_whole_pipelines_are_requested(monkeypatch: pytest.MonkeyPatch, count: int, sent: str) -> None:
    asked: list[str] = []
    monkeypatch.setattr(load, "run_benchmark", lambda args: asked.extend(args) or {"rps": "1"})
    Load("SET", ["SET"], 1, pipeline=16).send(7000, count)
    assert asked[asked.index("-n") + 1] == sent


@pytest.mark.parametrize("text", ["", "WARNING: Could not fetch server CONFIG\n", CSV.splitlines()[0]])
def test_output_without_a_result_row_is_an_error(text: str) -> None:
    with pytest.raises(AdminError, match="printed no results"):
        read_csv(text)


def test_result_row_is_found_after_a_warning() -> None:
    assert read_csv("WARNING: something\n" + CSV)["test"] == "GET"


def test_missing_redis_benchmark_names_the_package_to_install(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", "")
    with pytest.raises(AdminError, match="redis-tools"):
        run_benchmark([])


@pytest.mark.skipif(shutil.which("redis-benchmark") is None, reason="no redis-benchmark")
def test_redis_benchmark_failure_is_reported() -> None:
    with pytest.raises(AdminError, match="redis-benchmark failed"):
        run_benchmark(["--no-such-option"])


@pytest.mark.skipif(shutil.which("redis-benchmark") is None, reason="no redis-benchmark")
def test_hanging_redis_benchmark_times_out(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(load, "TIMEOUT_S", 0.05)
    with (
        socket.create_server(("127.0.0.1", 0)) as silent,
        pytest.raises(AdminError, match="did not finish"),
    ):
        run_benchmark(["-p", str(silent.getsockname()[1]), "-t", "get"])


def test_data_is_sent_in_batches(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(load, "_BATCH_SIZE", 10)
    client = LocalClient()
    fill(client, (("SET", f"key:{number}", number) for number in range(25)))
    assert client.call("DBSIZE") == 25
    fill_by(client, ("ZADD", "scores"), ((number, f"member:{number}") for number in range(25)))
    assert client.call("ZCARD", "scores") == 25


@needs_redis_benchmark
@pytest.mark.slow
def test_a_fixed_number_of_requests_reaches_the_server() -> None:
    with running(REDIS_STAND_IN) as server:
        for key, pipeline, sent in (("plain", 1, 1600), ("pipelined", 16, 8000)):
            (reading,) = Load("INCR", ["INCR", key], 60, requests=1600, pipeline=pipeline)(server)
            assert reading.value > 0
            assert int(server.client.call("GET", key)) == sent
