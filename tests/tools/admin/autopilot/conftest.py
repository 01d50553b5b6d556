from __future__ import annotations

import shlex
from collections.abc import Callable
from typing import NamedTuple

import pytest

from starling.tools.command_line import application
from starling.tools.sim.nodes.cluster import SimCluster
from starling.tools.sim.nodes.process import SimProcess


class Result(NamedTuple):
    code: int
    out: str
    err: str


@pytest.fixture
def starling(capsys: pytest.CaptureFixture[str]) -> Callable[..., Result]:
    """Runs a command line against a simulated cluster, in virtual time. `meanwhile` is called once it has
    started. `code` is the exit code that it must have.
    """

    def run(
        cluster: SimCluster, line: str, meanwhile: Callable[[], None] = lambda: None, code: int | None = None
    ) -> Result:
        codes: list[int] = []
        args = shlex.split(line)
        root = application.load(args)  # A module imported within the process would start on real time.
        SimProcess(cluster, "10.0.9.1", lambda _: codes.append(application.run(args, root)))
        meanwhile()
        cluster.until(lambda: bool(codes), 300_000)
        result = Result(codes[0], *capsys.readouterr())
        assert code in (None, result.code), result
        return result

    return run
