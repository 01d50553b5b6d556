"""Style rules that ruff, mypy and import-linter do not check."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from graphlib import TopologicalSorter
from pathlib import Path

import pytest

pytestmark = pytest.mark.xdist_group("tidy")  # One worker parses all files once.

ROOT = Path(__file__).parents[1]
SOURCES = ("protocol", "cluster", "tools")
BELOW_NODE = ("protocol", *(f"cluster/{layer}" for layer in (
    "spec", "core", "store", "session", "replication", "scripting", "search", "server", "commands", "engine",
    "durability",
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


def long_functions(nodes: list[ast.AST]) -> Iterator[str]:
    for node in nodes:
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
            lines = (node.end_lineno or node.lineno) - node.lineno + 1
            if lines > FUNCTION_LINES_MAX:
                yield f"{node.lineno} {node.name} has {lines} lines"


def prints(nodes: list[ast.AST]) -> Iterator[str]:
    for node in nodes:
        if isinstance(node, ast.Call) and isinstance(node.func, ast.Name) and node.func.id == "print":
            yield f"{node.lineno} print"


def missing_docstrings(nodes: list[ast.AST]) -> Iterator[str]:
    module = nodes[0]
    if module.body and not ast.get_docstring(module):
        yield "1 the module has no docstring"


def relative_imports(nodes: list[ast.AST]) -> Iterator[str]:
    for node in nodes:
        if isinstance(node, ast.ImportFrom) and node.level:
            yield f"{node.lineno} {ast.unparse(node)}"


def imports_of_test_files(nodes: list[ast.AST]) -> Iterator[str]:
    """What several test files need belongs in a support module or a conftest.py."""
    for node in nodes:
        if isinstance(node, ast.Import | ast.ImportFrom):
            prefix = f"{node.module}." if isinstance(node, ast.ImportFrom) else ""
            names = (prefix + alias.name for alias in node.names)
            yield from (f"{node.lineno} {name}" for name in names if ".test_" in name)


def clocks_and_entropy(nodes: list[ast.AST]) -> Iterator[str]:
    """import-linter cannot catch these calls, because their modules may be imported for their classes."""
    imports = [node for node in nodes if isinstance(node, ast.Import | ast.ImportFrom)]
    imported = {(alias.asname or alias.name).split(".")[0] for node in imports for alias in node.names}
    for node in nodes:
        if isinstance(node, ast.Attribute):
            parts = ast.unparse(node).split(".")
            if parts[0] in imported and FORBIDDEN_CALLS.match(".".join(parts[-2:])):
                yield f"{node.lineno} {'.'.join(parts)}"
        elif isinstance(node, ast.ImportFrom) and node.module == "random":
            names = (alias.name for alias in node.names if alias.name != "Random")
            yield from (f"{node.lineno} from random import {name}" for name in names)


def time_units_as_prefixes(nodes: list[ast.AST]) -> Iterator[str]:
    for node in nodes:
        if isinstance(node, ast.Name) and node.id.startswith(("ms_", "us_", "_ms_", "_us_")):
            yield f"{node.lineno} {node.id}"


FOLDERS_BY_RULE = {
    long_functions: (*SOURCES, "tests"),
    prints: ("protocol", "cluster"),
    missing_docstrings: SOURCES,
    relative_imports: (*SOURCES, "tests"),
    imports_of_test_files: ("tests",),
    clocks_and_entropy: BELOW_NODE,
    time_units_as_prefixes: SOURCES,
}


@pytest.fixture(scope="module")
def violations() -> dict[object, list[str]]:
    """Applies all rules to one file at a time. Keeping every syntax tree would slow down the garbage
    collections of all later tests.
    """
    found = {rule: [] for rule in FOLDERS_BY_RULE}
    for path in _files(*SOURCES, "tests"):
        name, nodes = _name(path), list(ast.walk(ast.parse(path.read_text())))
        for rule, folders in FOLDERS_BY_RULE.items():
            is_exempt = rule is prints and name in MAY_PRINT
            if name.startswith(tuple(f"{folder}/" for folder in folders)) and not is_exempt:
                found[rule] += [f"{name}:{each}" for each in rule(nodes)]
    return found


@pytest.mark.parametrize("rule", FOLDERS_BY_RULE)
def test_no_file_has(violations, rule) -> None:
    assert not violations[rule]


@pytest.mark.parametrize("rule", FOLDERS_BY_RULE)
def test_each_rule_finds_its_violation(rule) -> None:
    source = "import time\nfrom . import a\ndef f(ms_wait):\n" + "    print(time.time(), ms_wait)\n" * 60
    source += "from tests.test_a import b\n"
    assert list(rule(list(ast.walk(ast.parse(source)))))


def test_cimports_close_no_import_cycle_in_the_node() -> None:
    """import-linter does not read Cython files."""
    imports = {}
    for path in (ROOT / "cluster/node").rglob("*"):
        if path.suffix in (".py", ".pxd", ".pyx"):
            found = re.findall(r"from starling\.(\S+) c?import", path.read_text())
            imports.setdefault(_name(path.with_suffix("")).replace("/", "."), set()).update(found)
    TopologicalSorter(imports).prepare()  # This raises CycleError.


def test_nothing_is_left_unfinished() -> None:
    found = [
        f"{_name(path)}:{number}"
        for path in _files(*SOURCES)
        for number, line in enumerate(path.read_text().splitlines(), 1)
        if UNFINISHED.search(line)
    ]
    assert not found
