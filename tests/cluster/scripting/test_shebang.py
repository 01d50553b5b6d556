"""Tests shebang parsing. tests/parity/test_scripting.py compares the error messages with Redis."""

from __future__ import annotations

import pytest

from starling.cluster.scripting.shebang import ShebangError, library_name, script_flags


def test_flags_come_from_the_shebang_line() -> None:
    assert script_flags(b"return 1 -- #!lua flags=no-writes") is None
    assert script_flags(b"#!lua\nreturn 1") == frozenset()
    assert script_flags(b"#!lua flags=no-writes,allow-oom flags=allow-stale\n") == frozenset(
        ("no-writes", "allow-oom", "allow-stale")
    )
    with pytest.raises(ShebangError):
        script_flags(b"#!lua flags=no-write\n")


def test_the_library_name_is_parsed_and_validated() -> None:
    assert library_name(b"#!lua name=my_lib2\n") == "my_lib2"
    with pytest.raises(ShebangError):
        library_name(b"#!lua name=my-lib\n")
