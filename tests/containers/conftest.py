"""Fixtures for the tests that run containers. They are collected only if this folder is named to pytest."""

from __future__ import annotations

import os
import shutil
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext
from functools import cache
from pathlib import Path

import pytest

from tests.containers import engine as engines
from tests.containers import kubernetes as clusters
from tests.containers.base_images import ROOT
from tests.containers.cache import cached
from tests.containers.engine import Engine
from tests.containers.kubernetes import Kubernetes

pytest.register_assert_rewrite("tests.containers.upgrade")

FOLDER = Path(__file__).parent


def pytest_ignore_collect(config: pytest.Config) -> bool | None:
    named = [(config.invocation_params.dir / arg.partition("::")[0]).resolve() for arg in config.args]
    return None if any(path.is_relative_to(FOLDER.resolve()) for path in named) else True


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Function):
    """Adds the logs of the containers or pods to the report of a failed test."""
    report = yield
    if report.failed and report.when == "call":
        for name in {"host", "project", "release", "unsharded"} & item.funcargs.keys():
            report.sections.append((name, item.funcargs[name].diagnosis()))
    return report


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
def images(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The folder for the images of Kubernetes, which all pytest-xdist workers of this run share."""
    base = tmp_path_factory.getbasetemp()
    folder = (base.parent if "PYTEST_XDIST_WORKER" in os.environ else base) / "images"
    folder.mkdir(exist_ok=True)
    return folder


def saved_images(folder: Path, builder: Callable[[], AbstractContextManager[Engine]]) -> Path:
    """Returns the archive of the images. Only the first worker that asks starts a builder; others wait."""

    def save(item: Path) -> None:
        with builder() as engine:
            clusters.save_images(engine, item / "images.tar")

    return cached("saved", save, folder=folder) / "images.tar"


@pytest.fixture(scope="session")
def engine(shared: Path, images: Path, request: pytest.FixtureRequest) -> Iterator[Engine]:
    """An engine. It builds the images for Kubernetes too, because Compose then finds the layers cached."""
    if not shutil.which("redis-cli"):
        unavailable("redis-cli is not installed")
    with ExitStack() as stack:
        start = cache(lambda: stack.enter_context(any_engine(shared)))
        is_wanted = any("kubernetes" in item.fixturenames for item in request.session.items)
        if is_wanted and not engines.why_no_sandbox_engine():
            saved_images(images, lambda: nullcontext(start()))
        yield start()


@pytest.fixture(scope="module")
def kubernetes(images: Path, shared: Path) -> Iterator[Kubernetes]:
    """A Kubernetes that has the Dockerfile's image. It runs in a sandbox; the user's own is never used."""
    if reason := engines.why_no_sandbox_engine():
        unavailable(f"Kubernetes cannot run in a sandbox: {reason}")
    with clusters.sandbox_kubernetes([images]) as started:
        archive = saved_images(images, lambda: any_engine(shared))
        started.load_images(archive)
        archive.unlink()
        yield started
