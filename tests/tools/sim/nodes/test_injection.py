from __future__ import annotations

import errno

import pytest

from starling.tools.sim.nodes.injection import ErrorInjector, injected
from tests.cluster.node.single import SingleNode


def test_rule_skips_calls_and_then_fails_a_limited_number() -> None:
    errors = ErrorInjector()
    errors.fail("EIO", ["file.sync"], skip=1, times=2)
    assert errors.reason("file.write") == ""
    assert [bool(errors.reason("file.sync")) for _ in range(4)] == [False, True, True, False]
    assert errors.failed == [("file.sync", "EIO")] * 2


def test_error_hits_its_default_calls_until_cleared() -> None:
    errors = ErrorInjector()
    errors.fail("EMFILE")
    errors.check("file.write")
    with pytest.raises(OSError, match="Too many open files") as raised:
        errors.check("open_append")
    assert raised.value.errno == errno.EMFILE
    errors.clear()
    errors.check("open_append")


@pytest.mark.parametrize(("error", "calls"), [("EMFILES", None), ("EIO", ["write"])])
def test_unknown_error_or_call_is_rejected(error: str, calls: list[str] | None) -> None:
    with pytest.raises(ValueError, match="cannot inject"):
        ErrorInjector().fail(error, calls)


def test_only_injected_exceptions_are_survived() -> None:
    single = SingleNode()
    seen = []
    single.world.on_error = lambda _where, error: seen.append(error)

    def throw(error: Exception) -> None:
        raise error

    deliberate = injected(KeyError())
    single.node.engine_host.soon(lambda: throw(deliberate))
    single.simulation.run_for(1)
    single.node.engine_host.soon(lambda: throw(OSError(errno.EIO, "a bug")))
    with pytest.raises(OSError, match="a bug"):
        single.simulation.run_for(1)
    assert seen == [deliberate]
