"""Tests that invoke() passes a request's arguments to a command handler, in whichever build is installed
(pure-Python or compiled).
"""

from __future__ import annotations

import pytest

from starling.cluster.engine.invoke import invoke
from tests.support.local import Local


@pytest.mark.parametrize("count", [0, 1, 2, 15, 16, 17, 100])
def test_a_handler_gets_the_context_and_the_arguments_after_the_command_name(count: int) -> None:
    context = Local().session.context
    args = [b"%d" % at for at in range(count)]
    for name in ([b"GET"], [b"CONFIG", b"GET"]):
        got = invoke(lambda ctx, *rest: [ctx is context, *rest], context, name + args, len(name))
        assert got == [True, *args]


def test_exceptions_propagate_to_the_caller() -> None:
    with pytest.raises(TypeError):
        invoke(lambda ctx: None, Local().session.context, [b"GET", b"k"], 1)
