"""Gives a local cluster the secrets that the user keeps in files or environment variables."""

from __future__ import annotations

import os
from collections.abc import Mapping
from pathlib import Path

from starling.cluster.node.config.secret_sources import VARIABLES, check_variable
from starling.cluster.spec.option_kinds import OptionError
from starling.tools.lib.client.access import read_secret
from starling.tools.lib.errors import AdminError
from starling.tools.lib.files.durable import make_folder, write_file


def forms(directive: str) -> tuple[str, ...]:
    """Returns the directives that set the same value: a secret and its `-file` form replace each other."""
    name = directive.removesuffix("-file")
    return (name, f"{name}-file") if name in VARIABLES else (directive,)


def is_set(directive: str, options: Mapping[str, str]) -> bool:
    """Whether the options have the directive in any of its forms."""
    return any(name in options for name in forms(directive))


def save_variables(folder: Path, given: Mapping[str, str]) -> dict[str, str]:
    """Saves the exported secrets that `given` does not set, and returns the options that name their files.

    A new cluster keeps them in files, because a later `up` from a shell without the variables would otherwise
    serve the data unprotected.
    """
    options = {}
    for name, variable in VARIABLES.items():
        if variable not in os.environ or is_set(name, given):
            continue
        if not os.environ[variable].strip():
            raise AdminError(f"{variable} is empty. Put a secret in it, or unset it to run without {name}")
        try:
            check_variable(name, os.environ[variable])
        except OptionError as error:
            raise AdminError(str(error)) from error
        path = _file(folder, name)
        make_folder(path.parent, 0o700)
        write_file(path, os.fsencode(os.environ[variable]))
        options[f"{name}-file"] = str(path)
    return options


def ignored_variables(folder: Path) -> list[str]:
    """Returns a warning for each exported secret that an existing cluster was not created with."""
    return [
        f"[WARNING] {variable} is ignored, because the cluster exists. Use --option {name}-file=PATH"
        for name, variable in VARIABLES.items()
        if os.environ.get(variable, "").rstrip("\r\n") not in ("", read_secret(_file(folder, name)))
    ]


def _file(folder: Path, name: str) -> Path:
    return folder.resolve() / "secrets" / name
