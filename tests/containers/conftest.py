"""Fixtures for the tests that run containers. They are collected only if this folder is named to pytest."""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

from tests.containers import engine as engines
from tests.containers import kubernetes as clusters
from tests.containers.base_images import ROOT
from tests.containers.engine import Engine
from tests.containers.kubernetes import Kubernetes

FOLDER = Path(__file__).parent


def pytest_ignore_collect(config: pytest.Config) -> bool | None:
    named = [(config.invocation_params.dir / arg.partition("::")[0]).resolve() for arg in config.args]
    return None if any(path.is_relative_to(FOLDER.resolve()) for path in named) else True


def unavailable(reason: str) -> None:
    """Skips the test, or fails it if containers are required."""
    if os.environ.get("STARLING_REQUIRE_CONTAINERS") == "1":
        pytest.fail(f"STARLING_REQUIRE_CONTAINERS=1, but {reason}", pytrace=False)
    pytest.skip(reason)


@pytest.fixture(scope="session")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A temporary folder whose files the engine can read."""
    return tmp_path_factory.mktemp("shared")


@contextmanager
def any_engine(folder: Path) -> Iterator[Engine]:
    """Yields the machine's Docker engine if it has one, and otherwise one in a sandbox."""
    if not (no_engine := engines.why_no_machine_engine()):
        yield Engine()
        return
    if no_sandbox := engines.why_no_sandbox_engine():
        unavailable(f"containers cannot run here: {no_engine}, and as for the sandbox, {no_sandbox}")
    with engines.sandbox_engine([ROOT, folder], folder / "dockerd.log") as started:
        yield started


@pytest.fixture(scope="session")
def engine(shared: Path) -> Iterator[Engine]:
    if not shutil.which("redis-cli"):
        unavailable("redis-cli is not installed")
    with any_engine(shared) as started:
        yield started


@pytest.fixture(scope="module")
def kubernetes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Kubernetes]:
    """A Kubernetes that has the Dockerfile's image. It runs in a sandbox; the user's own is never used."""
    if reason := engines.why_no_sandbox_engine():
        unavailable(f"Kubernetes cannot run in a sandbox: {reason}")
    folder = tmp_path_factory.mktemp("kubernetes")
    with ExitStack() as stack:
        with ThreadPoolExecutor(1) as pool:
            starting = pool.submit(stack.enter_context, clusters.sandbox_kubernetes([folder]))
            with any_engine(folder) as builder:
                clusters.save_images(builder, folder / "images.tar")
        starting.result().load_images(folder / "images.tar")
        (folder / "images.tar").unlink()
        yield starting.result()
