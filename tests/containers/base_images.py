"""Stand-ins for the official images that the tests need, because the sandbox cannot reach a registry.

- `python:3.15-slim` is minimal Debian with conda-forge's Python in /usr/local.
- `python:3.15` adds wheels of Starling's requirements for pip. It has no compiler, but holds the result of
  `make compiled` where setup.py reuses it. Without that, the image gets the pure-Python build.
- `redis:8` holds only Debian's redis-cli.
"""

from __future__ import annotations

import shutil
import sysconfig
import tomllib
from pathlib import Path

from starling.hot_path import IS_COMPILED
from tests.containers.cache import cached, conda, debian, fetch

ROOT = Path(__file__).parents[2]
PYTHON = "3.15"
REDIS_IMAGE = "redis:8"

_UNUSED = ("conda-meta", "include", "lib/libpython*", "lib/*tcl*", "lib/*tk8*", "lib/python*/config-*")
"""Every byte of the image is copied and hashed several times, so these are left out."""
_EXCLUDES = " ".join(f"--exclude='./usr/local/{name}'" for name in _UNUSED)

_BUILD = "COPY compiled /src/starling/compiled" if IS_COMPILED else "ENV STARLING_HOT_PATH=interpreted"

INSTALL = f"""
path='ENV PATH=/usr/local/bin:/usr/sbin:/usr/bin'
tar -c -C "$1" {_EXCLUDES} . | docker import --change "$path" - python:{PYTHON}-slim
docker build --quiet --tag wheelhouse --file - "$2" <<END
FROM python:{PYTHON}-slim
COPY . /wheelhouse
ENV PIP_NO_INDEX=1 PIP_FIND_LINKS=/wheelhouse
END
docker build --quiet --tag python:{PYTHON} --file - "$3" <<END
FROM wheelhouse
{_BUILD}
END
tar -c --dereference /usr/bin/redis-cli $(ldd /usr/bin/redis-cli | grep -o '/[^ ]*') |
    docker import --change "$path" - {REDIS_IMAGE}
"""
"""A shell script that makes the images in the sandbox. Its arguments are the folders from `ingredients()`,
and that of the `starling` package.
"""


def ingredients() -> tuple[Path, Path]:
    """Returns the cached root file system of the Python images, and the cached folder of wheels."""
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())
    requirements = [*project["build-system"]["requires"], *project["project"]["dependencies"]]
    requirements += project["project"]["optional-dependencies"]["s3"]
    version = sysconfig.get_python_version()
    system = cached("python", _python_system, version)
    return system, cached("wheels", _wheels, system / f"usr/local/bin/python{version}", requirements)


def _python_system(folder: Path, version: str) -> None:
    debian(folder, ("libstdc++6", "passwd"))  # The official image has both.
    prefix = folder / "usr/local"
    conda(prefix, (f"python={version}", "pip"))
    # The installed script names the interpreter by its path on this machine.
    (prefix / "bin/pip").write_text('#!/bin/sh\nexec python -m pip "$@"\n')
    for unused in ("share/man", "share/terminfo"):
        shutil.rmtree(prefix / unused, ignore_errors=True)


def _wheels(folder: Path, python: Path, requirements: list[str]) -> None:
    fetch(python, "-m", "pip", "wheel", "--wheel-dir", folder, *requirements)
