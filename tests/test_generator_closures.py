"""A compiled generator's variables live in an object to which its nested functions refer. Python's collector
can clear neither, so a nested function in a variable leaks all the variables.
"""

import ast
from pathlib import Path

from starling.hot_path import FOLDERS
from tests.test_borrowed_attributes import executed

ROOT = Path(__file__).parent.parent


def leaks(function):
    nodes = [function, *executed(function)]
    return any(isinstance(node, ast.Yield | ast.YieldFrom) for node in nodes) and any(
        isinstance(child, ast.FunctionDef)
        or (isinstance(child, ast.Lambda) and isinstance(node, ast.Assign | ast.AnnAssign | ast.NamedExpr))
        for node in nodes
        for child in ast.iter_child_nodes(node)
    )


def test_no_compiled_generator_keeps_a_nested_function():
    declarations = [path for folder in FOLDERS for path in (ROOT / folder).rglob("*.pxd")]
    sources = [path.with_suffix(".py") for path in declarations if not path.with_suffix(".pyx").exists()]
    assert sources
    assert not [
        f"{path.relative_to(ROOT)}: {node.name}"
        for path in sources
        if "yield" in (text := path.read_text())
        for node in ast.walk(ast.parse(text))
        if isinstance(node, ast.FunctionDef) and leaks(node)
    ]
