from __future__ import annotations

from typing import Any

import pytest

from starling.tools.dashboard.slot import inspect_slot
from starling.tools.lib.errors import AdminError
from tests.tools.lib.fake_cluster import FakeCluster
from tests.tools.lib.live.helpers import four_nodes, monitored


def inspected(fake: FakeCluster, text: str) -> dict[str, Any]:
    with monitored(fake) as monitor:
        return inspect_slot(monitor, text)


def test_keys_memory_and_recent_use_are_reported() -> None:
    fake = four_nodes()
    fake.idle_s = {b"1:0": 0, b"1:1": 10, b"1:2": 11}
    found = inspected(fake, "1")
    assert found.pop("around")[:4] == [(0, 5), (1, 5), (2, 5), (3, 0)]
    assert found == {
        "slot": 1,
        "owner": "127.0.0.1:1",
        "keys": 5,
        "asked": 5,
        "bytes": 500,
        "used_lately": 2,
        "some": [(f'"1:{at}"', 0) for at in range(5)],
        "key": None,
    }


def test_the_keys_of_all_databases_are_reported() -> None:
    fake = four_nodes()
    fake.nodes[1].other_databases = {3: {1: {b"1:0": b"v"}}}
    found = inspected(fake, "1")
    assert (found["keys"], found["bytes"], found["some"][4:]) == (6, 600, [('"1:4"', 0), ('"1:0"', 3)])


def test_neighbouring_slots_of_other_nodes_have_no_count() -> None:
    around = inspected(four_nodes(), "5461")["around"]
    assert around[0] == (5441, None)
    assert around[20:] == [(slot, 0) for slot in range(5461, 5482)]


def test_a_slot_is_found_by_its_key() -> None:
    assert inspected(four_nodes(), "user:1")["slot"] == 10778
    assert inspected(four_nodes(), "{7}")["slot"] == inspected(four_nodes(), "a{7}")["slot"]


@pytest.mark.parametrize(
    ("text", "name"),
    [("007", '"007"'), (' "a b" ', '"a b"'), ('"a', r'"\"a"'), ("a ", '"a "'), ("\u0663", r'"\xd9\xa3"')],
)
def test_text_that_is_no_slot_number_is_a_key(text: str, name: str) -> None:
    assert inspected(four_nodes(), text)["key"]["name"] == name


def test_an_uncovered_slot_is_an_error() -> None:
    fake = four_nodes()
    fake.nodes[1].slots.discard(7)
    with pytest.raises(AdminError, match="No node serves slot 7"):
        inspected(fake, "7")


def test_memory_is_extrapolated_from_the_keys_that_were_measured() -> None:
    fake = four_nodes()
    fake.fail_once[1, "MEMORY USAGE 1:0"] = "ASK 1 127.0.0.1:2"
    assert inspected(fake, "1")["bytes"] == 500


def test_memory_is_unknown_if_no_key_can_be_measured() -> None:
    fake = four_nodes()
    fake.fail_once |= {(1, f"MEMORY USAGE 1:{at}"): "CLUSTERDOWN The cluster is down" for at in range(5)}
    assert (inspected(fake, "1")["bytes"], inspected(fake, "100")["bytes"]) == (None, 0)
