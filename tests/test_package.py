"""Installs Starling in each way that the docs name, and uses it from a project outside the checkout."""

from __future__ import annotations

import ast
import os
import re
import shutil
import sys
import tomllib
import venv
import zipfile
import zlib
from collections.abc import Callable
from functools import cache
from importlib.metadata import packages_distributions
from pathlib import Path

import pytest
from packaging.requirements import Requirement

import starling
from tests.support.manual import code_blocks
from tests.support.process import ROOT, output_of

# The group builds and installs once, not in each worker.
pytestmark = [pytest.mark.slow, pytest.mark.xdist_group("package")]

FOLDERS = ["protocol", "cluster", "tools"]
SOURCES = ["pyproject.toml", "setup.py", "README.md", "LICENSE", "starling", *FOLDERS, "docs"]
PIP = (sys.executable, "-m", "pip", "--quiet", "--disable-pip-version-check")
OFFLINE = ("--no-index", "--no-deps", "--no-build-isolation")
PURE_PYTHON = {"STARLING_HOT_PATH": "interpreted"}  # Compiling takes minutes.
BUILD_SDIST = "import sys, setuptools.build_meta as build; build.build_sdist(sys.argv[1])"
BUILD_ONE_MODULE = """
import setup
print(*setup.sources())
setup.PYTHON[:], setup.CYTHON[:] = ["starling.protocol.resp.reader"], []
setup.to_c()
"""


def run(*args: str | Path, cwd: Path, **environment: str) -> str:
    """Runs a program that must succeed, and returns its standard output."""
    return output_of(*args, cwd=cwd, env=os.environ | environment)


def copied(folder: Path, *, with_compiled: bool = False) -> Path:
    """Copies the sources to a new folder."""
    clone = folder / "clone"
    ignored = shutil.ignore_patterns("__pycache__", *([] if with_compiled else ["compiled"]))
    clone.mkdir()
    for name in SOURCES:
        if (ROOT / name).is_dir():
            shutil.copytree(ROOT / name, clone / name, symlinks=True, ignore=ignored)
        else:
            shutil.copy(ROOT / name, clone)
    return clone


def committed(folder: Path) -> Path:
    """Returns a new Git repository with the sources."""
    if shutil.which("git") is None:
        pytest.skip("needs git")
    clone = copied(folder)
    git = ("git", "-c", "user.name=test", "-c", "user.email=test@localhost", "-c", "commit.gpgsign=false")
    for args in (("init",), ("add", "."), ("commit", "--no-verify", "-m", "sources")):
        run(*git, *args, cwd=clone)
    return clone


def without_links(folder: Path) -> Path:
    """Returns a copy of the sources from which the symbolic links are missing."""
    clone = copied(folder)
    for link in [path for path in clone.rglob("*") if path.is_symlink()]:
        link.unlink()
    return clone


def wheel_of(source: Path, folder: Path, **environment: str) -> Path:
    run(*PIP, "wheel", *OFFLINE, source, cwd=folder, **environment)
    (wheel,) = folder.glob("starling_kv-*.whl")
    return wheel


def from_wheel(folder: Path) -> Path:
    """A wheel that was built from the source distribution."""
    run(sys.executable, "-c", BUILD_SDIST, folder, cwd=copied(folder))
    (sdist,) = folder.glob("starling_kv-*.tar.gz")
    return wheel_of(sdist, folder, **PURE_PYTHON)


def from_git(folder: Path) -> str:
    return f"git+{committed(folder).as_uri()}"


def from_zip(folder: Path) -> Path:
    """An archive such as GitHub offers, unpacked by Python, which turns its links into text files."""
    run("git", "archive", "--output", folder / "sources.zip", "HEAD", cwd=committed(folder))
    with zipfile.ZipFile(folder / "sources.zip") as archive:
        archive.extractall(folder / "unpacked")
    assert not (folder / "unpacked/starling/cluster").is_dir()
    return folder / "unpacked"


def environment_with(folder: Path, *source: str | Path) -> Path:
    """Installs Starling in a new virtual environment, which gets the dependencies from the current one."""
    environment = folder / "venv"
    venv.create(environment, symlinks=True)
    (site_packages(environment) / "libraries.pth").write_text(str(Path(pytest.__file__).parents[1]))
    install = ("--python", environment, "install", *OFFLINE, "--ignore-installed", "--no-compile")
    run(*PIP, *install, *source, cwd=folder, **PURE_PYTHON)
    return environment


def site_packages(environment: Path) -> Path:
    (folder,) = environment.glob("lib/python*/site-packages")
    return folder


Route = Callable[[Path], str | Path]


@pytest.fixture(scope="module")
def install(tmp_path_factory: pytest.TempPathFactory) -> Callable[[Route], Path]:
    """Returns a function that gives a virtual environment with Starling, whose sources have been deleted."""

    @cache
    def by(route: Route) -> Path:
        folder = tmp_path_factory.mktemp("package")
        environment = environment_with(folder, route(folder))
        for name in ("clone", "unpacked"):
            shutil.rmtree(folder / name, ignore_errors=True)
        return environment

    return by


def files_in(folder: Path) -> dict[str, int]:
    """Returns the checksum of each source or data file."""
    return {
        str(Path(parent, name).relative_to(folder)): zlib.crc32(Path(parent, name).read_bytes())
        for parent, _, names in os.walk(folder, followlinks=True)
        for name in names
        if Path(parent).name not in ("__pycache__", "compiled") and not name.startswith(".")
    }


@pytest.mark.parametrize("route", [from_zip, from_wheel, from_git])
@pytest.mark.ci_cases(1)
def test_every_route_installs_the_same_package(install: Callable[[Route], Path], route: Route) -> None:
    """The files and entry points are identical, so the slow tests below need to use only one route."""
    packages = site_packages(install(route))
    found = {path.name.split("-")[0] for path in packages.iterdir()}
    assert found == {"starling", "starling_kv", "libraries.pth"}
    assert files_in(packages / "starling") == files_in(ROOT / "starling")
    assert not [path for path in packages.rglob("*") if path.is_symlink()]
    (entry_points,) = packages.glob("*.dist-info/entry_points.txt")
    (expected,) = site_packages(install(from_zip)).glob("*.dist-info/entry_points.txt")
    assert entry_points.read_text() == expected.read_text()
    assert all(os.access(install(route) / "bin" / name, os.X_OK) for name in ("starling", "starling-server"))


@pytest.mark.e2e
def test_it_works_in_a_project_with_packages_of_the_same_names(
    install: Callable[[Route], Path], tmp_path: Path
) -> None:
    for name in FOLDERS:
        (tmp_path / name).mkdir()
        (tmp_path / name / "__init__.py").write_text("OWNER = 'the user'\n")
    shutil.copy(ROOT / "tests/support/user_project.py", tmp_path / "test_project.py")
    (tmp_path / "test_own.py").write_text(
        "import starling.tools.lib.client.connection, cluster, protocol, tools\n\n"
        "def test_own():\n"
        "    assert cluster.OWNER == protocol.OWNER == tools.OWNER == 'the user'\n"
    )
    path = os.pathsep.join(filter(None, (str(tmp_path), os.environ.get("PYTHONPATH"))))
    command = (install(from_zip) / "bin/python", "-m", "pytest", "--basetemp", tmp_path / "temporary")
    assert "6 passed" in run(*command, cwd=tmp_path, PYTHONPATH=path)


@pytest.mark.e2e
@pytest.mark.parametrize("workers", ["2", "0"])
@pytest.mark.ci_cases(1)
def test_the_examples_of_the_testing_guide_and_the_readme_pass(
    install: Callable[[Route], Path], tmp_path: Path, workers: str
) -> None:
    """Each example gets its own file, so it must be complete."""
    python = install(from_zip) / "bin/python"  # pip builds a wheel from the archive, and installs that.
    text = (ROOT / "README.md").read_text() + (ROOT / "docs/testing.md").read_text()
    for number, example in enumerate(code_blocks(text, "python")):
        if "def test_" in example:
            (tmp_path / f"test_example_{number}.py").write_text(example)
        else:
            run(python, "-c", example, cwd=tmp_path)
    options = ("-n", workers, "--strict-markers", "--basetemp", tmp_path / "temporary")
    assert f" {text.count('def test_')} passed" in run(python, "-m", "pytest", *options, cwd=tmp_path)


def test_an_editable_installation_needs_no_links(tmp_path: Path) -> None:
    clone = without_links(tmp_path)
    python = environment_with(tmp_path, "--editable", clone) / "bin/python"
    script = (
        "from starling.tools.dashboard.play import controller as it; print(it.__file__, len(it.course()))"
    )
    for cwd in (tmp_path, clone):
        assert run(python, "-c", script, cwd=cwd).split() == [
            str(clone / "tools/dashboard/play/controller.py"),
            "5",
        ]


def test_cython_finds_its_sources_without_links(tmp_path: Path) -> None:
    clone = without_links(tmp_path)
    sources = run(sys.executable, "-c", BUILD_ONE_MODULE, cwd=clone).splitlines()[0].split()
    cython_files = {str(path.relative_to(ROOT)) for name in FOLDERS for path in (ROOT / name).rglob("*.pyx")}
    assert cython_files < set(sources)
    # The module calls this C function only if its .pxd file, and the one which that cimports, were found.
    assert "fast_reader_read_plain" in (clone / "build/cython/starling/protocol/resp/reader.c").read_text()


@pytest.mark.skipif(not starling.IS_COMPILED, reason="the compiled build is not available")
@pytest.mark.release
def test_a_wheel_contains_the_compiled_modules(tmp_path: Path) -> None:
    environment = environment_with(tmp_path, wheel_of(copied(tmp_path, with_compiled=True), tmp_path))
    shutil.rmtree(tmp_path / "clone")
    script = "import starling, starling.protocol.keyslot as it; print(starling.IS_COMPILED, it.__file__)"
    is_compiled, file = run(environment / "bin/python", "-c", script, cwd=tmp_path).split()
    assert is_compiled == "True"
    assert file.startswith(str(site_packages(environment)))
    assert file.endswith(".so")


def test_a_plain_installation_has_every_library_that_the_code_imports() -> None:
    """The environments above borrow their libraries, so they would not notice an undeclared one."""
    imported = set()
    for path in (path for name in FOLDERS for path in (ROOT / name).rglob("*.py")):
        for node in ast.walk(ast.parse(path.read_bytes())):
            if isinstance(node, ast.Import):
                imported |= {alias.name.split(".")[0] for alias in node.names}
            elif isinstance(node, ast.ImportFrom):
                imported.add(str(node.module).split(".")[0])
    libraries = imported - sys.stdlib_module_names - {"starling", "_typeshed"}
    distributions = packages_distributions()
    needed = {distributions[name][0].lower().replace("_", "-") for name in libraries}
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    declared = {re.split("[<>=]", each)[0] for each in project["dependencies"]}
    assert needed - declared == {"matplotlib", "obstore", "pytest"}  # The extras have them.


@pytest.mark.parametrize(("machine", "is_allowed"), [("x86_64", False), ("arm64", True)])
def test_a_mac_gets_a_cryptography_version_that_has_a_wheel_for_it(machine: str, is_allowed: bool) -> None:
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    mac = {"sys_platform": "darwin", "platform_machine": machine}
    limits = [
        each.specifier
        for each in map(Requirement, project["dependencies"])
        if each.name == "cryptography" and (each.marker is None or each.marker.evaluate(mac))
    ]
    assert all("48.0.1" in limit for limit in limits)
    assert all("49.0.0" in limit for limit in limits) == is_allowed
