from __future__ import annotations

import gc
from weakref import ref

import pytest

from tests.support.local import Local


def test_info_reports_scripts_functions_and_lua_memory(local: Local) -> None:
    assert set(local.server.scripting.info_fields().values()) == {0}
    local.call("EVAL", "return 1", 0)
    local.call("SCRIPT", "LOAD", "return 22")
    local.call("FUNCTION", "LOAD", "#!lua name=a\nredis.register_function('f', function() end)")
    fields = local.server.scripting.info_fields()
    assert fields["number_of_cached_scripts"] == 2
    assert fields["used_memory_scripts_eval"] == 17
    assert (fields["number_of_functions"], fields["number_of_libraries"]) == (1, 1)
    assert fields["used_memory_lua"] > 10_000


def test_declared_flags_come_from_the_scripts_shebang() -> None:
    scripting = Local().server.scripting
    assert scripting.declared_flags("eval", b"#!lua flags=no-writes\nreturn 1") == frozenset(("no-writes",))
    assert scripting.declared_flags("eval", b"return 1") is None
    assert scripting.declared_flags("eval", b"#!lua flags=what\nreturn 1") is None
    script = scripting.scripts.load(b"#!lua flags=allow-oom\nreturn 1")
    assert scripting.declared_flags("evalsha", script.name) == frozenset(("allow-oom",))
    assert scripting.declared_flags("evalsha", b"0" * 40) is None
    assert scripting.declared_flags("fcall", b"none") is None


@pytest.mark.no_shadow("the shadow would keep the server alive")
def test_a_server_that_has_run_scripts_can_be_garbage_collected() -> None:
    local = Local()
    local.call("EVAL", "return redis.call('PING')", 0)
    local.call("FUNCTION", "LOAD", "#!lua name=a\nredis.register_function('f', function() end)")
    local.call("FCALL", "f", 0)
    host = ref(local.server.host)
    del local
    gc.collect()
    assert host() is None
