from __future__ import annotations

from typing import Any

import pytest

from starling.cluster.core.admin_commands import Replicate, SetSlotImporting, SetSlotMigrating
from starling.cluster.core.core import Core
from starling.cluster.core.slots.routing import DOWN, DOWN_FOR_WRITES, TRY_AGAIN, UNBOUND
from starling.cluster.spec.client_origin import ClientOrigin
from tests.cluster.core.single_core import add_member, make_core, node_id

MIGRATING, IMPORTED, MINE, FOREIGN = 7, 9001, 1, 9000


def primary(**settings: Any) -> Core:
    core = make_core(slots=range(8192), epoch=1, **settings)
    add_member(core, 1, slots=range(8192, 16384), epoch=2)
    core.execute(core.now_ms, SetSlotMigrating((MIGRATING,), node_id(1)))
    core.execute(core.now_ms, SetSlotImporting((IMPORTED,), node_id(1)))
    return core


def route(core: Core, slot: int, **arguments: object) -> str | None:
    defaults: dict[str, object] = {
        "writes": True,
        "readonly": False,
        "asking": False,
        "keys": 1,
        "missing": 0,
    }
    defaults |= {"pubsub": False, "migrate": False, "origin": ClientOrigin()}
    return core.route(slot, **{**defaults, **arguments})  # type: ignore[arg-type]


@pytest.mark.parametrize(
    ("slot", "arguments", "reply"),
    [
        (MINE, {}, None),
        (FOREIGN, {}, f"MOVED {FOREIGN} 10.0.0.1:7101"),
        (FOREIGN, {"asking": True}, f"MOVED {FOREIGN} 10.0.0.1:7101"),
        (FOREIGN, {"writes": False, "readonly": True}, f"MOVED {FOREIGN} 10.0.0.1:7101"),
        (MIGRATING, {}, None),
        (MIGRATING, {"missing": 1}, f"ASK {MIGRATING} 10.0.0.1:7101"),
        (MIGRATING, {"keys": 2, "missing": 2}, f"ASK {MIGRATING} 10.0.0.1:7101"),
        (MIGRATING, {"keys": 2, "missing": 1}, TRY_AGAIN),
        (MIGRATING, {"missing": 1, "migrate": True}, None),
        (IMPORTED, {}, f"MOVED {IMPORTED} 10.0.0.1:7101"),
        (IMPORTED, {"asking": True, "missing": 1}, None),
        (IMPORTED, {"asking": True, "keys": 2, "missing": 1}, TRY_AGAIN),
        (IMPORTED, {"asking": True, "keys": 2}, None),
        (IMPORTED, {"migrate": True}, None),
    ],
)
def test_a_primary_routes_as_redis_does(slot: int, arguments: dict[str, object], reply: str | None) -> None:
    assert route(primary(), slot, **arguments) == reply


def test_asking_is_accepted_only_for_importing_slots() -> None:
    core = primary()
    assert [core.slot_map.accepts_asking(slot) for slot in (MIGRATING, IMPORTED, MINE, FOREIGN)] == [
        False,
        True,
        False,
        False,
    ]
    assert route(core, IMPORTED, asking=True) is None
    core.slot_map.is_ok = False
    assert not core.slot_map.accepts_asking(IMPORTED)


def test_a_replica_serves_reads_only_after_readonly() -> None:
    core = make_core()
    add_member(core, 1, slots=range(16384), epoch=2)
    core.execute(core.now_ms, Replicate(node_id(1), 0))
    assert route(core, 5, writes=False, readonly=True) is None
    assert route(core, 5, writes=False) == "MOVED 5 10.0.0.1:7101"
    assert route(core, 5, readonly=True) == "MOVED 5 10.0.0.1:7101"


def test_errors_while_the_cluster_is_down() -> None:
    core = make_core()
    add_member(core, 1, slots=range(100), epoch=2)
    assert not core.is_ok
    assert route(core, 500) == UNBOUND
    assert route(core, 5) == DOWN
    assert route(core, 5, pubsub=True) == "MOVED 5 10.0.0.1:7101"
    core.settings.allow_pubsub_when_down = False
    assert route(core, 5, pubsub=True) == DOWN
    core.settings.allow_reads_when_down = True
    assert route(core, 5) == DOWN_FOR_WRITES
    assert route(core, 5, writes=False) == "MOVED 5 10.0.0.1:7101"


@pytest.mark.parametrize(
    ("preferred", "hostname", "host"),
    [
        ("ip", "one.example.org", "10.0.0.1"),
        ("hostname", "one.example.org", "one.example.org"),
        ("hostname", "", "?"),
        ("unknown-endpoint", "one.example.org", ""),
    ],
)
def test_redirects_use_the_preferred_endpoint_type(preferred: str, hostname: str, host: str) -> None:
    core = primary(preferred_endpoint=preferred)
    core.peers[node_id(1)].hostname = hostname
    assert route(core, FOREIGN) == f"MOVED {FOREIGN} {host}:7101"


@pytest.mark.parametrize(
    ("port", "tls_port", "plain", "by_tls"),
    [(7101, 0, 7101, 7101), (0, 7201, 7201, 7201), (7101, 7201, 7101, 7201)],
)
def test_redirects_use_the_tls_port_for_tls_clients(
    port: int, tls_port: int, plain: int, by_tls: int
) -> None:
    core = primary()
    core.peers[node_id(1)].port, core.peers[node_id(1)].tls_port = port, tls_port
    assert route(core, FOREIGN, origin=ClientOrigin()) == f"MOVED {FOREIGN} 10.0.0.1:{plain}"
    assert route(core, FOREIGN, origin=ClientOrigin(by_tls=True)) == f"MOVED {FOREIGN} 10.0.0.1:{by_tls}"
    assert f" 10.0.0.1:{plain}@" in core.queries.nodes_text()
    assert f" 10.0.0.1:{by_tls}@" in core.queries.nodes_text(ClientOrigin(by_tls=True))
