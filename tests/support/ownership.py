"""Finds in the source code which modules change which fields."""

import ast
import re
from collections import defaultdict
from pathlib import Path

ROOT = Path(__file__).parents[2]
MUTATOR = re.compile(r"add|append\w*|clear|discard|extend|insert|pop\w*|remove|setdefault|\w*update")
PEERS = "cluster/core/peers.py"


def read_sources(*folders):
    paths = (path for folder in folders for path in (ROOT / folder).rglob("*.py"))
    return {path.relative_to(ROOT).as_posix(): path.read_text() for path in paths}


def writes(tree):
    """Yields the object and field of each assignment, and of each change of a container."""
    for node in ast.walk(tree):
        is_stored = isinstance(getattr(node, "ctx", None), ast.Store | ast.Del)
        is_call = isinstance(node, ast.Call) and MUTATOR.fullmatch(getattr(node.func, "attr", ""))
        if is_call and node.func.attr == "update" and not (node.args or node.keywords):
            continue  # This is a method of a part, since it would not change a container.
        target = node.func.value if is_call else node.value if isinstance(node, ast.Subscript) else node
        if (is_stored or is_call) and isinstance(target, ast.Attribute):
            yield ast.unparse(target.value), target.attr


def declared_fields(tree):
    """Yields the fields of the mutable classes, apart from components and parts, which guard themselves."""
    for cls in (each for each in tree.body if isinstance(each, ast.ClassDef)):
        if {"value", "NamedTuple"}.isdisjoint(map(ast.unparse, cls.decorator_list + cls.bases)):
            yield from (each.target.id for each in cls.body if isinstance(each, ast.AnnAssign))
            objects = re.findall(r"self\.(\w+)(?:: Final)? = (?:\w+ = )?[A-Z]\w+\(", ast.unparse(cls))
            yield from (name for owner, name in writes(cls) if owner == "self" and name not in objects)


def fields_with_several_writers(sources, package):
    """Goes by names, so it cannot follow a container into a local variable. Constructors do not count, and
    this node's own Peer, `me`, has other writers than those of the other members.
    """
    trees = {path: ast.parse(text) for path, text in sources.items() if path.startswith(package)}
    homes, writers = defaultdict(set), defaultdict(set)
    for path, tree in trees.items():
        for name in declared_fields(tree):
            homes[name].add(path)
    for path, tree in trees.items():
        for function in (each for each in ast.walk(tree) if isinstance(each, ast.FunctionDef)):
            for owner, name in () if function.name.endswith("init__") else writes(function):
                noun = re.split(r"\W_?", owner)[-1]
                named = {each for each in homes[name] if noun != "me" and noun in Path(each).stem}
                is_own = owner == "self" or (path in homes[name] and not named)
                for home in {path} if is_own else named or homes[name] & {PEERS} or homes[name]:
                    writers[home, "me." * (noun == "me") + name].add(path)
    return {field: paths for field, paths in writers.items() if len(paths) > 1}
