"""Tests seed names with several addresses, and which answers count."""

from __future__ import annotations

from starling.cluster.core.core import Core
from starling.cluster.core.effects import Address, Effect, ResolveSeed
from starling.cluster.core.membership.standing import standing_of
from starling.cluster.core.server_reports import SeedResolved
from starling.protocol.gossip.discovery import Hello, HelloAck
from tests.cluster.core.single_core import make_core, node_id, pass_time, sent


def resolved(**names: tuple[str, ...]) -> tuple[Core, list[Effect]]:
    core = make_core(seeds=tuple(f"{name}:7000" for name in names), shards=3)
    pass_time(core, 1)
    for name, hosts in names.items():
        core.execute(core.now_ms, SeedResolved(name, hosts))
    return core, core.take_effects()


def answer(core: Core, effects: list[Effect], nodes: dict[str, int]) -> None:
    """Answers each Hello to an address in `nodes`, as the blank node with that number."""
    for each in sent(effects, Hello):
        hello = each.message
        if each.to.host in nodes:
            standing = standing_of(
                core.state.env, core.members, core.slot_map, core.management, hello.standing.seeds_hash
            )
            sender = node_id(nodes[each.to.host])
            core.receive(
                core.now_ms, each.to, HelloAck(sender, 0, hello.number, hello.seed, each.to.host, standing)
            )


def targets(effects: list[Effect]) -> set[str]:
    return {each.to.host for each in sent(effects, Hello)}


def test_ipv6_is_tried_only_while_ipv4_does_not_answer() -> None:
    core, effects = resolved(localhost=("::1", "127.0.0.1"))
    assert targets(effects) == {"::1", "127.0.0.1"}
    answer(core, effects, {"::1": 1})
    assert core.discovery._seeds.problem() == ""
    answer(core, pass_time(core, 600), {"127.0.0.1": 1})
    assert targets(pass_time(core, 600)) == {"127.0.0.1"}


def test_a_seed_with_two_addresses_is_not_left_out() -> None:
    core, effects = resolved(a=("10.0.1.1",), b=("10.0.1.2", "10.0.1.3"))
    answer(core, effects, {"10.0.1.1": 1, "10.0.1.2": 2})
    assert core.discovery._seeds.problem() == "seed b:7000 does not answer"


def test_a_service_is_sampled_and_serves_only_for_joining() -> None:
    hosts = tuple(f"10.0.2.{number}" for number in range(100))
    core, effects = resolved(service=hosts)
    assert len(targets(effects)) == 4
    assert core.discovery._seeds.problem() == "founding needs a seed name that leads to a single node"
    core, effects = resolved(a=("10.0.1.1",), service=hosts)
    answer(core, effects, {"10.0.1.1": 1})
    assert core.discovery._seeds.problem() == ""


def test_old_answers_do_not_count() -> None:
    core, effects = resolved(a=("10.0.1.1",))
    pass_time(core, 4000)
    answer(core, effects, {"10.0.1.1": 1})
    assert core.discovery._seeds.problem() == "seed a:7000 does not answer"


def test_a_lookup_that_hangs_is_not_repeated_every_round() -> None:
    effects = pass_time(make_core(seeds=("a:7000", "10.0.1.1:7000@7001")), 10_000)
    assert [each for each in effects if isinstance(each, ResolveSeed)] == [ResolveSeed("a")]
    assert {each.to for each in sent(effects, Hello)} == {Address("10.0.1.1", 7001)}


def test_a_node_behind_nat_recognizes_its_announced_address() -> None:
    core = make_core(seeds=("192.0.2.1:7001",), announce_ip="192.0.2.1", shards=3)
    assert sent(pass_time(core, 2000), Hello) == []
    assert core.discovery.reason == "needs 5 more nodes"
