"""Plants mismatches in a small source tree. `make lint` checks the real one."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.lint.declarations import main

FILES = {
    "table.py": """\
LIMIT = 8
class Table:
    def __init__(self):
        self.size = 0
    def get(self, key, default=None): ...
    @property
    def is_empty(self): ...
def merge(_first, *others, strict=False): ...
def _helper(): ...
""",
    "table.pxd": """\
cdef class Table:
    cdef public long size
    cdef int (*compare)(int, int)
    cpdef get(self, bytes key, default=*)
    cdef char* find(self, const char* start)
cdef inline int twice(int n):
    return 2 * n
""",
    "table.pyx": """\
LIMIT = 8
cdef class Table:
    cpdef get(self, bytes key, default=None):
        self.size, self.compare = 0, NULL
    cdef char* find(self, const char* start):
        return NULL
    @property
    def is_empty(self): pass
cdef class Cursor:
    cdef int position
    def step(self):
        self.position += 1
def merge(first, *rest, bint strict=False, hint=0): pass
""",
    "cache.py": """\
from starling.cluster.table import LIMIT, Table
class Cache(Table):
    hits: int
    def clear(self, lazily=False):
        self.hits = self.size = 0
class Plain(Cache):
    def reset(self):
        self.anything = 0
def _count(cache, key): ...
""",
    "cache.pxd": """\
from starling.cluster.table cimport Table
cdef class Cache(Table):
    cdef long misses, hits
    cpdef clear(self, bint lazily=*)
cdef long _count(Cache cache, key) except -1
""",
}


def check(root: Path, files: dict[str, str]) -> str | None:
    (root / "cluster").mkdir()
    for name, text in files.items():
        (root / "cluster" / name).write_text(text)
    return main(root)


def test_files_that_agree_pass(tmp_path: Path) -> None:
    assert check(tmp_path, FILES) is None


@pytest.mark.parametrize(
    ("name", "old", "new", "message"),
    [
        ("cache.py", "_count", "_total", "cluster/cache.pxd:5: _count is missing from cache.py"),
        ("cache.py", "class Cache", "class Store", "Cache is missing from cache.py"),
        ("cache.py", "clear", "flush", "Cache.clear is missing from cache.py"),
        ("cache.py", "cache, key", "key, cache", "(cache, key), but a function (key, cache) in cache.py"),
        ("cache.py", "lazily=False", "lazily", "but a function (self, lazily)"),
        ("cache.py", "lazily=False", "*, lazily=False", "but a function (self, *, lazily=...)"),
        ("cache.py", "Cache(Table)", "Cache", "Cache is a class (Table), but a class ()"),
        ("cache.py", "LIMIT,", "_helper,", "_helper is missing from table.pyx"),
        ("cache.py", "LIMIT,", "twice,", "twice exists only in C, but cluster/cache.py imports it"),
        ("cache.pxd", ", hits", "", "cluster/cache.py:5: cdef class Cache does not declare hits"),
        ("table.pxd", "size", "length", "Cache does not declare size"),
        ("table.pxd", "compare", "order", "table.pyx:4: cdef class Table does not declare compare"),
        ("table.pxd", "start", "start, int n", "but a function (self, start) in table.pyx"),
        ("table.pyx", "int position", "int index", "Cursor does not declare position"),
        ("table.pyx", "LIMIT", "MAXIMUM", "LIMIT is missing from table.pyx"),
        ("table.pyx", "merge", "join", "merge is missing from table.pyx"),
        ("table.pyx", "hint=0", "hint", "strict=..., hint) in table.pyx"),
        ("table.pyx", "@property", "", "Table.is_empty is a property, but a function"),
        ("table.py", "get", "lookup", "Table.lookup is missing from table.pyx"),
        ("table.py", "key", "name", "Table.get is a function (self, name, default=...)"),
        ("table.py", "size", "length", "Table.length is missing from table.pyx"),
        ("table.py", "__init__(self", "__init__(self, size", "Table.__init__ is missing from table.pyx"),
        ("cache.py", "Cache(Table):", "Cache(Table)", "cache.py, line 2"),
        ("cache.pxd", "Cache(Table):", "(", "cache.pxd:2:"),
    ],
)
def test_a_planted_mismatch_is_reported(tmp_path: Path, name: str, old: str, new: str, message: str) -> None:
    assert message in check(tmp_path, FILES | {name: FILES[name].replace(old, new)})


@pytest.mark.parametrize("keyword", ["cpdef", "cdef"])
def test_a_callback_must_be_visible_to_python(tmp_path: Path, keyword: str) -> None:
    changed = {
        "user.py": "call_soon(cache.clear)\n",
        "cache.pxd": FILES["cache.pxd"].replace("cpdef", keyword),
    }
    message = "cluster/user.py: clear exists only in C, but this module is not compiled"
    assert check(tmp_path, FILES | changed) == (message if keyword == "cdef" else None)


def test_a_pxd_file_without_its_module_is_reported(tmp_path: Path) -> None:
    assert check(tmp_path, {"gone.pxd": "cpdef run()\n"}) == "cluster/gone.pxd:1: run is missing from gone.py"
