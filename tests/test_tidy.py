"""Style rules that ruff, mypy and import-linter do not check."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from functools import cache
from pathlib import Path

import pytest

pytestmark = pytest.mark.xdist_group("tidy")  # One worker parses all files once.

ROOT = Path(__file__).parents[1]
SOURCES = ("protocol", "cluster", "tools")
BELOW_NODE = ("protocol", *(f"cluster/{layer}" for layer in (
    "spec", "core", "store", "session", "replication", "scripting", "server", "commands", "engine"
)))  # fmt: skip

FUNCTION_LINES_MAX = 60
MAY_PRINT = {"cluster/node/process.py"}
"""This file prints the output of `--version`."""
UNFINISHED = re.compile(r"\b(TODO|FIXME|XXX|HACK)\b|\bfor now\b", re.IGNORECASE)

FORBIDDEN_CALLS = re.compile(r"(random\.(?!Random$)|datetime\.(now|utcnow|today)$|date\.today$|time\.)")


def _files(*folders: str) -> list[Path]:
    return sorted(path for folder in folders for path in (ROOT / folder).rglob("*.py"))


def _name(path: Path) -> str:
    return path.relative_to(ROOT).as_posix()


@cache
def _tree(path: Path) -> ast.Module:
    return ast.parse(path.read_text())


def _all_nodes(*folders: str) -> Iterator[tuple[Path, ast.AST]]:
    for path in _files(*folders):
        for node in ast.walk(_tree(path)):
            yield path, node


def test_no_long_functions() -> None:
    found = [
        f"{_name(path)}:{node.lineno} {node.name} has {lines} lines"
        for path, node in _all_nodes(*SOURCES, "tests")
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)
        and (lines := (node.end_lineno or node.lineno) - node.lineno + 1) > FUNCTION_LINES_MAX
    ]
    assert not found


def test_nothing_is_left_unfinished() -> None:
    found = [
        f"{_name(path)}:{number}"
        for path in _files(*SOURCES)
        for number, line in enumerate(path.read_text().splitlines(), 1)
        if UNFINISHED.search(line)
    ]
    assert not found


def test_only_tools_print() -> None:
    found = [
        f"{_name(path)}:{node.lineno}"
        for path, node in _all_nodes("protocol", "cluster")
        if _name(path) not in MAY_PRINT
        and isinstance(node, ast.Call)
        and isinstance(node.func, ast.Name)
        and node.func.id == "print"
    ]
    assert not found


def test_every_module_has_a_docstring() -> None:
    found = [
        _name(path)
        for path in _files(*SOURCES)
        if path.read_text().strip() and not ast.get_docstring(_tree(path))
    ]
    assert not found


def test_imports_are_absolute() -> None:
    found = [
        f"{_name(path)}:{node.lineno}"
        for path, node in _all_nodes(*SOURCES, "tests")
        if isinstance(node, ast.ImportFrom) and node.level
    ]
    assert not found


def test_no_clock_or_entropy_below_the_node() -> None:
    """import-linter cannot catch these calls, because their modules may be imported for their classes."""
    found = [
        f"{_name(path)}:{node.lineno} {ast.unparse(node)}"
        for path, node in _all_nodes(*BELOW_NODE)
        if isinstance(node, ast.Attribute)
        and ast.unparse(node.value).split(".")[0] in _imported(path)
        and FORBIDDEN_CALLS.match(".".join(ast.unparse(node).split(".")[-2:]))
    ]
    found += [
        f"{_name(path)}:{node.lineno} from random import {alias.name}"
        for path, node in _all_nodes(*BELOW_NODE)
        if isinstance(node, ast.ImportFrom) and node.module == "random"
        for alias in node.names
        if alias.name != "Random"
    ]
    assert not found


@cache
def _imported(path: Path) -> frozenset[str]:
    return frozenset(
        (alias.asname or alias.name).split(".")[0]
        for node in ast.walk(_tree(path))
        if isinstance(node, ast.Import | ast.ImportFrom)
        for alias in node.names
    )


def test_time_units_are_name_suffixes() -> None:
    found = [
        f"{_name(path)}:{node.lineno} {node.id}"
        for path, node in _all_nodes(*SOURCES)
        if isinstance(node, ast.Name) and re.match(r"_?(ms|us)_", node.id)
    ]
    assert not found
