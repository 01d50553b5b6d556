"""Who may change the core's state, and who may hold its parts. `make lint` checks the layers."""

import ast
import re

import pytest

from tests.support.ownership import fields_with_several_writers, read_sources, writes

pytestmark = pytest.mark.xdist_group("ownership")

CORE, STATE = "cluster/core/", "cluster/core/state/"
PARTS = ("Outbox", "Members|Voters", "SlotMap", "Epochs|Votes|Promises", "LocalCopy", "Management")


@pytest.fixture(scope="module")
def sources():
    return read_sources("cluster", "tools")


def foreign_writes_to_parts(sources):
    part = "|".join(re.findall(r"self\.(\w+) =", sources[STATE + "state.py"]))
    for path, text in sources.items():
        pattern = rf"\b_?({part})$" if path.startswith(CORE) else rf"core(\.state)?\.({part}|me)$"
        if path.startswith(CORE) or "core." in text:
            found = ((owner, name) for owner, name in writes(ast.parse(text)) if re.search(pattern, owner))
            yield from (f"{path}: {owner}.{name}" for owner, name in found)


def test_each_field_has_one_writer(sources):
    assert not fields_with_several_writers(sources, CORE)


def test_a_part_changes_only_through_its_methods(sources):
    assert not list(foreign_writes_to_parts(sources))


@pytest.mark.parametrize(
    "line", ["epochs.last_vote = 1", "a, self._management.cluster_id = b", "members.failing.pop(a)"]
)
def test_a_second_writer_is_found(sources, line):
    broken = {path: text for path, text in sources.items() if path.startswith(STATE)}
    broken[CORE + "new.py"] = f"def f(): {line}"
    assert len(fields_with_several_writers(broken, CORE)) == len(list(foreign_writes_to_parts(broken))) == 1


def test_no_component_holds_all_parts(sources):
    """The modules that assemble, save or print the core are at its top level."""
    for path, text in sources.items():
        if path.startswith(CORE):
            assert path.count("/") == 2 or "state.state import" not in text, path
            for block in re.split(r"\n(?=class |def )", text):
                assert not all(re.search(rf": (parts\.)?({each})\b", block) for each in PARTS), path
