"""Runs mypy with the plugin on a small source tree, in which a member is hidden from Python."""

import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = [pytest.mark.slow, pytest.mark.xdist_group("visibility")]

FILES = {
    "__init__.py": "",
    "table.py": """\
class Table:
    def __init__(self) -> None:
        self.size = self.hits = self.limit = self.misses = self.cursor = 0
    def clear(self) -> None:
        self.cursor = 0
class Cache(Table): ...
def count(table: Table) -> int:
    return table.misses + table.cursor
def handler(table: Table) -> int:
    return table.hits
""",
    "table.pxd": """\
cdef class Table:
    cdef public long limit
    cdef readonly long size
    cdef readonly long hits
    cdef long misses, cursor
    cpdef clear(self)
cdef class Cache(Table):
    pass
cpdef long count(Table table)
""",
    "user.py": """\
from starling.table import Cache
def use(cache: Cache) -> None:
    cache.limit = cache.size
    cache.clear()
""",
}


@pytest.fixture(scope="module")
def root(tmp_path_factory):
    """All cases share mypy's cache, which a change of the .pxd file alone must invalidate."""
    found = tmp_path_factory.mktemp("visibility")
    (found / "starling").mkdir()
    (found / "mypy.ini").write_text(f"[mypy]\nplugins = {Path(__file__).with_name('visibility.py')}\n")
    for name, text in FILES.items():
        (found / "starling" / name).write_text(text)
    return found


@pytest.mark.parametrize(
    ("old", "new", "message"),
    [
        ("", "", "Success"),
        ("cpdef clear", "cdef clear", "user.py:4: error: Table.clear exists only in C"),
        ("readonly long size", "long size", "user.py:3: error: Table.size exists only in C"),
        ("public long", "readonly long", "user.py:3: error: Table.limit is readonly"),
        ("readonly long hits", "long hits", "table.py:10: error: Table.hits exists only in C"),
        ("Table table", "table", "table.py:8: error: Table.misses exists only in C"),
    ],
)
def test_a_hidden_member_is_reported_where_python_uses_it(root, old, new, message):
    (root / "starling/table.pxd").write_text(FILES["table.pxd"].replace(old, new))
    command = [sys.executable, "-m", "mypy", "--strict", "--cache-dir=cache", "starling"]
    assert message in subprocess.run(command, cwd=root, capture_output=True, text=True, check=False).stdout
