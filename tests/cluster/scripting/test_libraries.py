"""Tests the loading of function libraries. tests/parity/test_scripting.py compares function registration with
Redis.
"""

from __future__ import annotations

import pytest

from starling.cluster.scripting.libraries import Libraries, LibraryError
from tests.cluster.scripting.sources import library
from tests.support.local import Local


@pytest.fixture
def libraries() -> Libraries:
    return Local().server.scripting.libraries


@pytest.mark.no_shadow("adds libraries without a command")
def test_adding_several_libraries_is_atomic(libraries: Libraries) -> None:
    libraries.load(library("one"), replaces=False)
    compiled = [libraries.compile(library(*names)) for names in (("two", "f"), ("three", "one"))]
    with pytest.raises(LibraryError, match="Function one already exists"):
        libraries.add(compiled, replaces=True)
    assert libraries.codes() == [library("one")]
    libraries.add(compiled, replaces=False, flushes=True)
    assert libraries.codes() == [library("two", "f"), library("three", "one")]


def test_a_library_has_no_two_functions_whose_names_differ_only_in_case(libraries: Libraries) -> None:
    code = b"#!lua name=a\nredis.register_function('f', redis.log) redis.register_function('F', redis.log)"
    with pytest.raises(LibraryError, match="Function already exists in the library"):
        libraries.load(code, replaces=False)


@pytest.mark.no_shadow("adds libraries without a command")
def test_restore_keeps_the_code_of_a_library_that_fails_to_load(libraries: Libraries) -> None:
    newer = b"#!lua name=newer\nfuture.register_function('f', function() end)"
    codes = [library("one"), newer, library("two")]
    (reason,) = libraries.restore(codes)
    assert "nonexistent global variable 'future'" in reason
    assert libraries.codes() == codes
    assert libraries.function("two") is not None
    assert libraries.function("f") is None


@pytest.mark.parametrize(
    ("arguments", "reason"),
    [
        ("'f', {}", "second argument to redis.register_function must be a function"),
        ("redis", "unknown argument given to redis.register_function"),
        ("{function_name = 'f', callback = {}}", "callback argument given to"),
        ("{function_name = 'f', callback = function() end, flags = {'x'}}", "unknown flag given"),
    ],
)
def test_invalid_registrations_are_rejected(libraries: Libraries, arguments: str, reason: str) -> None:
    with pytest.raises(LibraryError, match=reason):
        libraries.load(f"#!lua name=a\nredis.register_function({arguments})".encode(), replaces=False)


def test_a_running_function_cannot_register_another(local: Local) -> None:
    code = """#!lua name=a
        local kept = redis
        kept.register_function('f', function() kept.register_function('g', function() end) end)"""
    local.call("FUNCTION", "LOAD", code)
    error = b"ERR redis.register_function can only be called on FUNCTION LOAD command"
    assert bytes(local.call("FCALL", "f", 0)).startswith(error)  # type: ignore[arg-type]
    assert local.server.scripting.libraries.function("g") is None
