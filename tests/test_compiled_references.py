"""Rejects the shapes of code for which Cython frees an object too early, or never."""

import ast
import re
from pathlib import Path

import pytest

from starling.hot_path import FOLDERS

ROOT = Path(__file__).parent.parent
C_NUMBERS = re.compile(r"cdef (public |readonly )?(b?int|long|double|Py_ssize_t) .*")


def own_name(node):
    """Returns "x" for the expression `self.x`, otherwise None."""
    return node.attr if isinstance(node, ast.Attribute) and getattr(node.value, "id", "") == "self" else None


def executed(node):
    """Yields the nodes of a function, without those of its nested functions."""
    for child in ast.iter_child_nodes(node):
        if not isinstance(child, ast.FunctionDef | ast.Lambda):
            yield child
            yield from executed(child)


def assigned_by(name, unvisited):
    """Yields the attributes that a method assigns, itself or through other methods of its class."""
    for node in executed(unvisited.pop(name)) if name in unvisited else ():
        if isinstance(node, ast.Call):
            yield from assigned_by(own_name(node.func), unvisited)
        elif own_name(node) and not isinstance(node.ctx, ast.Load):
            yield node.attr


def unsafe_calls(source, declarations):
    c_methods = re.findall(r"(\w+)\(", declarations)
    declared = set(re.findall(r"\w+", C_NUMBERS.sub("", declarations)))
    for class_ in (each for each in ast.parse(source).body if isinstance(each, ast.ClassDef)):
        methods = {each.name: each for each in class_.body if isinstance(each, ast.FunctionDef)}
        for call in ast.walk(class_) if class_.name in declared else ():
            if isinstance(call, ast.Call) and (name := own_name(call.func)) not in c_methods:
                passed = declared & {*map(own_name, [*call.args, *(each.value for each in call.keywords)])}
                if passed and passed.intersection(assigned_by(name, dict(methods))):
                    yield ast.unparse(call)


def compiled_sources():
    paths = [path for folder in FOLDERS for path in (ROOT / folder).rglob("*.pxd")]
    assert paths
    return [path.with_suffix(".py") for path in paths if not path.with_suffix(".pyx").exists()]


@pytest.mark.slow
def test_no_compiled_method_frees_its_own_argument():
    """Cython passes a C attribute to a `def` method without taking a reference. If the method then assigns
    that attribute, its argument is freed while still in use.
    """
    found = [
        f"{path.stem}: {call}"
        for path in compiled_sources()
        for call in unsafe_calls(path.read_text(), path.with_suffix(".pxd").read_text())
    ]
    assert not found, f"pass a local variable instead: {found}"


def is_generator_with_nested_function(function):
    nodes = [function, *executed(function)]
    return any(isinstance(node, ast.Yield | ast.YieldFrom) for node in nodes) and any(
        isinstance(child, ast.FunctionDef)
        or (isinstance(child, ast.Lambda) and isinstance(node, ast.Assign | ast.AnnAssign | ast.NamedExpr))
        for node in nodes
        for child in ast.iter_child_nodes(node)
    )


@pytest.mark.slow
def test_no_compiled_generator_keeps_a_nested_function():
    """A generator's variables live in an object to which its nested functions refer. Python's collector can
    clear neither, so a nested function in a variable leaks all the variables.
    """
    found = [
        f"{path.stem}: {node.name}"
        for path in compiled_sources()
        if "yield" in (text := path.read_text())
        for node in ast.walk(ast.parse(text))
        if isinstance(node, ast.FunctionDef) and is_generator_with_nested_function(node)
    ]
    assert not found, f"use partial() instead: {found}"
