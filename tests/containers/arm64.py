"""Cross-compiles Starling for ARM64, and runs Debian's Python for ARM64 under qemu-user.

`python -m tests.containers.arm64 ARGS` passes its arguments to that Python. Other programs that the tests
start, such as redis-server, run natively.
"""

from __future__ import annotations

import os
import platform
import runpy
import shutil
import subprocess
import sys
import tomllib
from importlib.metadata import version
from pathlib import Path

from tests.containers.base_images import ROOT
from tests.containers.cache import cached, fetch

_PROGRAMS = ("aarch64-linux-gnu-gcc", "qemu-aarch64", "mmdebstrap")
_TOOLS = ("hypothesis", "pytest", "pytest-timeout", "pytest-xdist", "pyyaml")


def _system(folder: Path, release: str, requirements: list[str]) -> None:
    # crcmod has no wheels, so it comes from Debian.
    packages = "--include=python3,libpython3-dev,libstdc++6,python3-crcmod"
    fetch("mmdebstrap", "--variant=extract", "--architectures=arm64", packages, release, folder)
    python = (folder / "usr/bin/python3").resolve()
    fetch(
        *(sys.executable, "-m", "pip", "install", "--target", folder / "usr/lib/python3/dist-packages"),
        *("--only-binary=:all:", "--python-version", python.name.removeprefix("python")),
        *("--platform=manylinux2014_aarch64", "--platform=manylinux_2_28_aarch64"),
        *(each for each in requirements if not each.startswith("crcmod")),
    )
    # With -0, sys.executable is this script, so child processes are emulated too.
    script = python.with_name("python")
    script.write_text(
        f'#!/bin/sh\nexec qemu-aarch64 -cpu neoverse-n1 -L "{folder}" -0 "$0" "{python}" "$@"\n'
    )
    script.chmod(0o755)


def _cross_compile(system: Path) -> None:
    """Runs setup.py natively with the ARM64 Python's settings, because Cython is too slow when emulated."""
    target = runpy.run_path(next(system.glob("usr/lib/*/_sysconfigdata__aarch64*.py")))["build_time_vars"]
    settings = {name: target[name] for name in ("CC", "CFLAGS", "LDSHARED")}
    settings["CPPFLAGS"] = f"-I{system}{target['INCLUDEPY']} -idirafter {system}/usr/include"
    setup = (
        f"import importlib.machinery as m, runpy; m.EXTENSION_SUFFIXES.insert(0, '{target['EXT_SUFFIX']}'); "
        "runpy.run_path('setup.py', run_name='__main__')"
    )
    arguments = ("--quiet", "build_ext", "--inplace", "--build-temp=build/arm64")
    subprocess.run([sys.executable, "-c", setup, *arguments], cwd=ROOT, env=os.environ | settings, check=True)


def main() -> None:
    if not all(map(shutil.which, _PROGRAMS)):
        sys.exit("Install Debian's gcc-aarch64-linux-gnu, libc6-dev-arm64-cross, qemu-user and mmdebstrap.")
    requirements = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["dependencies"]
    requirements += [f"{name}=={version(name)}" for name in _TOOLS]
    # This machine's Debian release has the C library that its cross-compiler links against.
    system = cached("arm64", _system, platform.freedesktop_os_release()["VERSION_CODENAME"], requirements)
    python = system / "usr/bin/python"
    _cross_compile(system)
    os.environ["PYTHONPATH"] = str(ROOT)
    subprocess.run([python, "-c", "import starling; assert starling.IS_COMPILED"], check=True)
    os.execv(python, [python, *sys.argv[1:]])


if __name__ == "__main__":
    main()
