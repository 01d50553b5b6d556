from __future__ import annotations

import pytest

from starling.cluster.core.admin_commands import HostnameResolved
from starling.cluster.core.core import Core
from starling.cluster.core.effects import Address, Effect, Resolve, Send
from starling.protocol.gossip import messages as bus
from starling.tools.sim.cores.script import Script
from tests.cluster.core.single_core import ME, introduce, make_core, node_id, pass_time, sent


def hear(core: Core, number: int, host: str) -> list[Effect]:
    """A member that was introduced sends something from this address."""
    core.receive(core.now_ms, Address(host, 17100 + number), bus.IndirectAck(node_id(number), 0, node_id(9)))
    return core.take_effects()


def seek(core: Core, host: str, *, target: str = "") -> list[Effect]:
    """Member 1 says that this node was found there."""
    message = bus.AddressHint(node_id(1), 0, target or core.me.node_id, host)
    core.receive(core.now_ms, Address("10.0.0.50", 17101, by_link=True), message)
    return core.take_effects()


def test_who_is_heard_elsewhere_and_not_found_at_home_is_told() -> None:
    core = make_core()
    introduce(core, 1)
    effects = hear(core, 1, "10.0.0.77")
    assert [send.to for send in sent(effects, bus.Probe)] == [Address(ME.host, 17101)]
    assert not sent(effects, bus.AddressHint)
    found = sent(pass_time(core, 700), bus.AddressHint)
    assert found[0] == Send(
        Address("10.0.0.77", 17101),
        bus.AddressHint(core.me.node_id, 0, node_id(1), "10.0.0.77"),
        reliable=True,
    )


def test_who_answers_at_home_may_send_from_anywhere() -> None:
    core = make_core()
    introduce(core, 1)
    effects = hear(core, 1, "10.0.0.77")
    end_ms = core.now_ms + 3000
    while core.now_ms < end_ms:
        for probe in sent(effects, bus.Probe):
            assert isinstance(probe.message, bus.Probe)
            answer = bus.Ack(node_id(1), 0, probe.message.number, core.view_hash, 0, 0, False)
            core.receive(core.now_ms, Address("10.0.0.77", 17101), answer)
        core.tick(core.deadline_ms() or 0)
        effects = core.take_effects()
        assert not sent(effects, bus.AddressHint)


def test_an_answer_to_what_was_asked_of_another_is_no_proof_of_an_address() -> None:
    """Two have changed places: each answers for the other."""
    core = make_core()
    introduce(core, 1)
    introduce(core, 2)
    effects = hear(core, 1, "10.0.0.77")
    (probe,) = sent(effects, bus.Probe)
    assert isinstance(probe.message, bus.Probe)
    answer = bus.Ack(node_id(1), 0, probe.message.number + 100, core.view_hash, 0, 0, False)
    core.receive(core.now_ms, Address("10.0.0.77", 17101), answer)
    assert sent(pass_time(core, 700), bus.AddressHint)


def test_a_loopback_address_is_none_for_others() -> None:
    core = make_core()
    introduce(core, 1)
    core.peers[node_id(1)].host = "127.0.0.1"
    assert sent(hear(core, 1, "10.0.0.77"), bus.AddressHint)


def test_a_loopback_address_will_do_where_all_are_on_one_host() -> None:
    """A node that comes back to it from another address, which it had been given by mistake."""
    core = make_core()
    for number in (1, 2):
        introduce(core, number)
        core.peers[node_id(number)].host = "127.0.0.1"
    core.peers[node_id(2)].host = "10.0.0.2"
    seek(core, "127.0.0.1")
    assert core.me.host == ME.host
    core.peers[node_id(2)].host = "127.0.0.2"
    seek(core, "127.0.0.1")
    assert core.me.host == "127.0.0.1"


def test_a_node_takes_the_address_where_it_is_found_and_says_so() -> None:
    core = make_core()
    introduce(core, 1)
    before = core.me.incarnation
    answers = sent(seek(core, "10.0.0.88"), bus.Rumors)
    assert core.me.host == "10.0.0.88"
    assert core.me.incarnation > before
    # Also to where it was asked from: who asks may be elsewhere, too.
    assert Address("10.0.0.50", 17101) in [send.to for send in answers]


@pytest.mark.parametrize("host", ["127.0.0.1", "0.0.0.0", "fe80::1", "nowhere", ""])
def test_a_node_does_not_take_an_address_that_is_of_no_use(host: str) -> None:
    core = make_core()
    introduce(core, 1)
    seek(core, host)
    assert core.me.host == ME.host


def test_a_node_stays_where_it_was_told_to_be_but_answers() -> None:
    core = make_core(announce_ip=ME.host)
    introduce(core, 1)
    assert sent(seek(core, "10.0.0.88"), bus.Rumors)
    assert core.me.host == ME.host


def test_what_is_meant_for_another_is_not_listened_to() -> None:
    core = make_core()
    introduce(core, 1)
    assert not sent(seek(core, "10.0.0.88", target=node_id(2)), bus.Rumors)
    assert core.me.host == ME.host


def test_a_node_moves_once_in_node_timeout() -> None:
    core = make_core()
    introduce(core, 1)
    seek(core, "10.0.0.88")
    seek(core, "10.0.0.89")
    assert core.me.host == "10.0.0.88"
    core.tick(core.now_ms + 1000)
    seek(core, "10.0.0.89")
    assert core.me.host == "10.0.0.89"


def test_who_does_not_answer_is_looked_for_by_name() -> None:
    core = make_core()
    introduce(core, 1)
    core.peers[node_id(1)].hostname = "one.example"
    core._prober.probe(core.peers[node_id(1)], helped=True)
    assert Resolve(node_id(1), "one.example") in pass_time(core, 700)
    core.execute(core.now_ms, HostnameResolved(node_id(1), (ME.host, "10.0.0.77")))
    assert [send.to.host for send in sent(core.take_effects(), bus.AddressHint)] == ["10.0.0.77"]


@pytest.mark.parametrize("seed", [2, 6, 7, 8])
def test_two_nodes_that_swap_addresses_do_not_answer_indirect_probes_for_each_other(seed):
    script = Script()
    script.run(
        [f"cluster seed={seed}", "form 3 1", "kill n1", "kill n5", "move n1 10.0.0.5", "move n5 10.0.0.1"]
    )
    cores = [node.core for node in script.cluster.running()]
    moved = script.cluster.id("n1")
    assert script.cluster.run_until(lambda: all(core.peers[moved].host == "10.0.0.5" for core in cores), 1000)
