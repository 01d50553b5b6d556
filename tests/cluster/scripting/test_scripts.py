from __future__ import annotations

import hashlib

import pytest

from starling.cluster.scripting.scripts import ScriptError, Scripts
from tests.support.local import Local


def test_a_script_is_cached_under_its_sha1() -> None:
    scripts = Scripts(Local().server.scripting.runtime)
    script = scripts.load(b"return 1")
    assert script.name == hashlib.sha1(b"return 1").hexdigest().encode()
    assert (
        scripts.load(b"return 1") is scripts.find(script.name) is scripts.find(script.name.upper()) is script
    )
    assert (scripts.count, scripts.text_bytes) == (1, 8)
    scripts.flush()
    assert scripts.find(script.name) is None


def test_a_script_that_does_not_compile_is_not_cached() -> None:
    scripts = Scripts(Local().server.scripting.runtime)
    with pytest.raises(ScriptError, match="user_script:2: unexpected symbol"):
        scripts.load(b"#!lua\n)")
    assert scripts.count == 0
