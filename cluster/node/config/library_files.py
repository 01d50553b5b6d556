"""Implements `load-library`, which loads Python files that define extra commands and functions."""

from __future__ import annotations

import sys
import traceback
from importlib.util import module_from_spec, spec_from_file_location
from pathlib import Path

from starling.cluster.node.clients.ports import StartError
from starling.cluster.node.runtime.log import Log


def load_libraries(paths: list[str], log: Log) -> None:
    """Imports the `load-library` files, which registers their commands. Raises StartError."""
    for path in paths:
        _load(path, log)


def _load(path: str, log: Log) -> None:
    # Use a private namespace, because the file may have the same name as a standard module.
    name = f"starling_libraries.{Path(path).stem}"
    try:
        spec = spec_from_file_location(name, path)
        if spec is None or spec.loader is None:
            raise ImportError("the file name does not end in .py")
        module = sys.modules[name] = module_from_spec(spec)
        spec.loader.exec_module(module)
    except (Exception, SystemExit) as error:
        log("warning", traceback.format_exc())
        raise StartError(f"Can't load library {path}: {type(error).__name__}: {error}") from error
    log("notice", f"Library {path} loaded")
