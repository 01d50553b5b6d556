from __future__ import annotations

import ast
from collections import defaultdict
from functools import cache
from pathlib import Path

import pytest

from starling.cluster.spec.no_effect import DEFAULT_ONLY, NO_EFFECT
from starling.cluster.spec.options import DIRECTIVES, SECRET_FILES

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[3]
STARTUP_FUNCTIONS = {"__init__", "main", "load_core", "_run", "_allow_clients", "open_bus"}
"""These functions run only at startup, so a directive that only they read ignores CONFIG SET."""

REPORTED_ONLY = {"hz", "list_compress_depth"}
"""Directives that are read only to be reported by INFO or DEBUG OBJECT."""


@cache
def readers() -> dict[str, set[str]]:
    """Returns, for each configuration directive, the names of the functions in the source that read it."""
    found = defaultdict(set)
    for path in (ROOT / "cluster").rglob("*.py"):
        functions = [
            node for node in ast.walk(ast.parse(path.read_text())) if isinstance(node, ast.FunctionDef)
        ]
        for function in functions:
            for node in ast.walk(function):
                if isinstance(node, ast.Subscript) and ast.unparse(node.value).endswith("settings"):
                    found[ast.unparse(node.slice).strip("'")].add(function.name)  # That is vars(options).
                if isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Load):
                    owner = ast.unparse(node.value).rpartition(".")[2]
                    if owner in ("options", "_options", "limits", "_limits") or path.name == "options.py":
                        found[node.attr].add(function.name)
    return found


def test_config_set_has_an_effect_unless_the_directive_is_listed() -> None:
    later = {name for name, functions in readers().items() if functions - STARTUP_FUNCTIONS} - REPORTED_ONLY
    settable = {name for name, option in DIRECTIVES.items() if option.shown and not option.immutable}
    assert {name for name in settable if DIRECTIVES[name].attribute not in later} == (
        NO_EFFECT | DEFAULT_ONLY
    ).keys() & settable


def test_a_startup_directive_is_read_unless_it_is_listed() -> None:
    read = readers().keys() - REPORTED_ONLY | {option.attribute for option in SECRET_FILES.values()}
    immutable = {name for name, option in DIRECTIVES.items() if option.shown and option.immutable}
    assert {name for name in immutable if DIRECTIVES[name].attribute not in read} == (
        NO_EFFECT | DEFAULT_ONLY
    ).keys() & immutable
