"""Installs the pinned Python libraries of the application tests."""

import os
import sys
from contextlib import suppress
from importlib import metadata
from pathlib import Path

from tests.support.process import output_of


def python_environment(packages, *folders):
    """Returns the environment for a program that needs these exact versions. Unless the virtual environment
    has them, they are installed into a folder of their own on first use.
    """
    with suppress(metadata.PackageNotFoundError):
        if all(
            metadata.version(name) == version for name, version in (each.split("==") for each in packages)
        ):
            return os.environ | {"PYTHONPATH": ":".join(map(str, folders))}
    target = Path(sys.prefix) / "apps" / "_".join(packages)
    if not target.exists():
        partial = target.with_name(f"{target.name}.partial")
        pip = sys.executable, "-m", "pip"
        output_of(*pip, "install", "--upgrade", "--no-compile", "--target", partial, *packages)
        partial.rename(target)
    return os.environ | {"PYTHONPATH": ":".join(map(str, (*folders, target)))}
