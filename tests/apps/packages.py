"""Installs the pinned Python libraries of the application tests."""

import os
import sys
from contextlib import suppress
from importlib import metadata
from pathlib import Path

from tests.support.peers import installed_program
from tests.support.process import output_of


def search_python():
    """Returns the Python for redisvl and the libraries that are built on it, which refuse 3.15."""
    return installed_program("python-3.14", "python")


def python_environment(packages, *folders, python=sys.executable):
    """Returns the environment for a program that needs these exact versions. Unless the virtual environment
    has them, they are installed into a folder of their own on first use.
    """
    with suppress(metadata.PackageNotFoundError):
        if python == sys.executable and all(
            metadata.version(name) == version for name, version in (each.split("==") for each in packages)
        ):
            return os.environ | {"PYTHONPATH": ":".join(map(str, folders))}
    target = Path(sys.prefix) / "apps" / "_".join(packages)
    if not target.exists():
        partial = target.with_name(f"{target.name}.partial")
        pip = sys.executable, "-m", "pip", "--python", python
        output_of(*pip, "install", "--upgrade", "--no-compile", "--target", partial, *packages)
        partial.rename(target)
    return os.environ | {"PYTHONPATH": ":".join(map(str, (*folders, target)))}
