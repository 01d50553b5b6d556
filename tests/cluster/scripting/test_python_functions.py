from __future__ import annotations

import pytest

from starling.cluster.scripting.libraries import PYTHON_LIBRARIES
from starling.cluster.scripting.python_functions import Redis, as_reply, function
from starling.protocol.resp.types import MapReply, Reply, SetReply


def test_return_values_are_converted_to_replies() -> None:
    assert as_reply(["a", b"b", 1, 1.5, None, (2,)]) == [b"a", b"b", 1, 1.5, None, [2]]
    reply = as_reply({"k": {"member"}})
    assert reply == MapReply([b"k", SetReply([b"member"])])
    with pytest.raises(TypeError, match="cannot convert object to a reply"):
        as_reply([object()])


def test_duplicate_names_and_unknown_flags_are_rejected() -> None:
    def once(_redis: Redis, _keys: list[bytes], _args: list[bytes]) -> Reply:
        """Returns nothing."""
        return None

    with pytest.raises(ValueError, match="unknown function flag 'quick'"):
        function("quick")
    function("no-writes")(once)
    with pytest.raises(ValueError, match="declared twice"):
        function()(once)
    library = PYTHON_LIBRARIES.pop("test_python_functions")
    assert library.functions["once"].flags == {"no-writes"}
    assert library.functions["once"].description == b"Returns nothing."
