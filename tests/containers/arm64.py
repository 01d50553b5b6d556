"""Cross-compiles Starling for ARM64, and runs conda-forge's Python for ARM64 under qemu-user.

`python -m tests.containers.arm64 ARGS` passes its arguments to that Python. Other programs that the tests
start, such as redis-server, run natively.
"""

from __future__ import annotations

import os
import runpy
import shutil
import subprocess
import sys
import sysconfig
import tomllib
from importlib.metadata import version
from pathlib import Path

from tests.containers.base_images import ROOT
from tests.containers.cache import cached, conda, fetch

_PROGRAMS = ("aarch64-linux-gnu-gcc", "qemu-aarch64", "micromamba")
_LIBC = "/usr/aarch64-linux-gnu"
_TOOLS = ("hypothesis", "pytest", "pytest-timeout", "pytest-xdist", "pyyaml")


def _system(folder: Path, release: str, requirements: list[str]) -> None:
    conda(folder, ("--platform=linux-aarch64", f"python={release}", "libstdcxx"))
    install = (
        sys.executable,
        "-m",
        "pip",
        "install",
        "--target",
        folder / f"lib/python{release}/site-packages",
    )
    fetch(
        *(*install, "--only-binary=:all:", "--python-version", release),
        *("--platform=manylinux2014_aarch64", "--platform=manylinux_2_28_aarch64"),
        *(each for each in requirements if not each.startswith("crcmod")),
    )
    fetch(*install, "crcmod")  # It has no wheels, and works without its extension.
    # With -0, sys.executable is this script, so child processes are emulated too.
    python, script = folder / f"bin/python{release}", folder / "bin/emulated-python"
    script.write_text(f'#!/bin/sh\nexec qemu-aarch64 -cpu neoverse-n1 -L {_LIBC} -0 "$0" "{python}" "$@"\n')
    script.chmod(0o755)


def _cross_compile(system: Path) -> None:
    """Runs setup.py natively with the ARM64 Python's settings, because Cython is too slow when emulated."""
    target = runpy.run_path(next(system.glob("lib/*/_sysconfigdata__linux_aarch64*.py")))["build_time_vars"]
    settings = {"CC": _PROGRAMS[0], "LDSHARED": f"{_PROGRAMS[0]} -shared", "CFLAGS": "-O2 -fPIC -DNDEBUG"}
    settings["CPPFLAGS"] = f"-I{system}/include/python{sysconfig.get_python_version()}"
    setup = (
        f"import importlib.machinery as m, runpy; m.EXTENSION_SUFFIXES.insert(0, '{target['EXT_SUFFIX']}'); "
        "runpy.run_path('setup.py', run_name='__main__')"
    )
    arguments = ("--quiet", "build_ext", "--inplace", "--build-temp=build/arm64")
    subprocess.run([sys.executable, "-c", setup, *arguments], cwd=ROOT, env=os.environ | settings, check=True)


def main() -> None:
    if not all(map(shutil.which, _PROGRAMS)):
        sys.exit("Install gcc-aarch64-linux-gnu, libc6-dev-arm64-cross, qemu-user and micromamba.")
    requirements = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["dependencies"]
    requirements += [f"{name}=={version(name)}" for name in _TOOLS]
    system = cached("arm64", _system, sysconfig.get_python_version(), requirements)
    python = system / "bin/emulated-python"
    _cross_compile(system)
    os.environ["PYTHONPATH"] = str(ROOT)
    subprocess.run([python, "-c", "import starling; assert starling.IS_COMPILED"], check=True)
    os.execv(python, [python, *sys.argv[1:]])


if __name__ == "__main__":
    main()
