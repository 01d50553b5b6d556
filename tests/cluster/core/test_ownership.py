"""Who may change the core's state, and who may hold its parts. `make lint` checks the layers."""

import ast
import re
from collections import defaultdict
from pathlib import Path

import pytest

pytestmark = pytest.mark.xdist_group("ownership")

ROOT = Path(__file__).parents[3]
CORE, STATE = "cluster/core/", "cluster/core/state/"
PARTS = ("Outbox", "Members|Voters", "SlotMap", "Epochs|Votes|Promises", "Replication", "Management")
MUTATOR = re.compile(r"add|append\w*|clear|discard|extend|insert|pop\w*|remove|setdefault|\w*update")


@pytest.fixture(scope="module")
def sources():
    paths = (path for folder in ("cluster", "tools") for path in (ROOT / folder).rglob("*.py"))
    return {path.relative_to(ROOT).as_posix(): path.read_text() for path in paths}


def writes(tree):
    """Yields the object and field of each assignment, and of each change of a container."""
    for node in ast.walk(tree):
        is_stored = isinstance(getattr(node, "ctx", None), ast.Store | ast.Del)
        is_call = isinstance(node, ast.Call) and MUTATOR.fullmatch(getattr(node.func, "attr", ""))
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


def fields_with_several_writers(sources):
    """Goes by names, so it cannot follow a container into a local variable. Constructors do not count, and
    this node's own Peer, `me`, has other writers than those of the other members.
    """
    trees = {path: ast.parse(text) for path, text in sources.items() if path.startswith(CORE)}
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
                for home in {path} if is_own else named or homes[name] & {CORE + "peers.py"} or homes[name]:
                    writers[home, "me." * (noun == "me") + name].add(path)
    return {field: paths for field, paths in writers.items() if len(paths) > 1}


def foreign_writes_to_parts(sources):
    part = "|".join(re.findall(r"self\.(\w+) =", sources[STATE + "state.py"]))
    for path, text in sources.items():
        pattern = rf"\b_?({part})$" if path.startswith(CORE) else rf"core(\.state)?\.({part}|me)$"
        if path.startswith(CORE) or "core." in text:
            found = ((owner, name) for owner, name in writes(ast.parse(text)) if re.search(pattern, owner))
            yield from (f"{path}: {owner}.{name}" for owner, name in found)


def test_each_field_has_one_writer(sources):
    assert not fields_with_several_writers(sources)


def test_a_part_changes_only_through_its_methods(sources):
    assert not list(foreign_writes_to_parts(sources))


@pytest.mark.parametrize(
    "line", ["epochs.last_vote = 1", "a, self._management.cluster_id = b", "members.failing.pop(a)"]
)
def test_a_second_writer_is_found(sources, line):
    broken = {path: text for path, text in sources.items() if path.startswith(STATE)}
    broken[CORE + "new.py"] = f"def f(): {line}"
    assert len(fields_with_several_writers(broken)) == len(list(foreign_writes_to_parts(broken))) == 1


def test_no_component_holds_all_parts(sources):
    """The modules that assemble, save or print the core are at its top level."""
    for path, text in sources.items():
        if path.startswith(CORE):
            assert path.count("/") == 2 or "state.state import" not in text, path
            for block in re.split(r"\n(?=class |def )", text):
                assert not all(re.search(rf": (parts\.)?({each})\b", block) for each in PARTS), path
