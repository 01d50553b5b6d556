from __future__ import annotations

import pytest

from starling.protocol.value_types import declared_categories
from tests.parity.replies import without_sanitize
from tests.support.engine_harness import EngineHarness
from tests.support.oracle import Oracle


@pytest.mark.parity
@pytest.mark.parametrize("protocol", [2, 3])
@pytest.mark.parametrize("password", ["", "secret"])
def test_the_default_user_is_reported_as_in_redis(oracle: Oracle, protocol: int, password: str) -> None:
    harness = EngineHarness()
    if protocol == 3:
        harness.client.raw("HELLO", 3)
    requests = [
        ("CONFIG", "SET", "requirepass", password),
        *(("ACL", *args.split()) for args in ("WHOAMI", "USERS", "LIST", "GETUSER default", "GETUSER other")),
        ("ACL", "CAT", "nosuch"),
        ("ACL", "CAT", "a", "b"),
        ("CONFIG", "SET", "requirepass", ""),
    ]
    for request in requests:
        ours, theirs = harness.client.raw(*request), oracle.raw(*request, protocol=protocol)
        assert without_sanitize(ours) == without_sanitize(theirs), request


@pytest.mark.parity
def test_categories(oracle: Oracle) -> None:
    def categories(*args: str) -> tuple[set[object], set[object]]:
        ours = EngineHarness().call("ACL", "CAT", *args)
        assert isinstance(ours, list)
        return set(ours), {each.text for each in oracle.call("ACL", "CAT", *args).children}

    ours, theirs = categories()
    assert ours == theirs | {b"search"} | {name.encode() for name in declared_categories()}
    ours, theirs = categories("hyperloglog")
    assert ours == theirs


def test_search_commands_are_listed_in_upper_case() -> None:
    call = EngineHarness().call
    assert {b"FT.SEARCH", b"FT.CREATE", b"FT._LIST"} <= set(call("ACL", "CAT", "search"))
    assert {b"FT.SEARCH", b"get", b"json.get", b"bf.exists"} <= set(call("ACL", "CAT", "read"))
