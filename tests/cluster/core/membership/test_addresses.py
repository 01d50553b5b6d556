from __future__ import annotations

import pytest

from starling.cluster.core.core import Core
from starling.cluster.core.effects import Address, Effect, Resolve, Send
from starling.cluster.core.server_reports import HostnameResolved
from starling.protocol.gossip import messages as bus
from starling.tools.sim.cores.script import Script
from tests.cluster.core.single_core import ME, ack_of, add_member, make_core, node_id, pass_time, sent


def receive_from(core: Core, number: int, host: str) -> list[Effect]:
    """Delivers a message from member `number` with `host` as its source address."""
    core.receive(core.now_ms, Address(host, 17100 + number), bus.IndirectAck(node_id(number), 0, node_id(9)))
    return core.take_effects()


def report_address(core: Core, host: str, *, target: str = "") -> list[Effect]:
    """Delivers a message in which member 1 says that it has reached this node at `host`."""
    message = bus.AddressHint(node_id(1), 0, target or core.me.node_id, host)
    core.receive(core.now_ms, Address("10.0.0.50", 17101, by_link=True), message)
    return core.take_effects()


def test_a_member_that_is_silent_at_its_announced_address_is_sent_the_observed_one() -> None:
    core = make_core(members=1)
    effects = receive_from(core, 1, "10.0.0.77")
    assert [send.to for send in sent(effects, bus.Probe)] == [Address(ME.host, 17101)]
    assert not sent(effects, bus.AddressHint)
    found = sent(pass_time(core, 700), bus.AddressHint)
    assert found[0] == Send(
        Address("10.0.0.77", 17101),
        bus.AddressHint(core.me.node_id, 0, node_id(1), "10.0.0.77"),
        reliable=True,
    )


def test_a_member_that_answers_at_its_announced_address_may_send_from_another() -> None:
    core = make_core(members=1)
    effects = receive_from(core, 1, "10.0.0.77")
    end_ms = core.now_ms + 3000
    while core.now_ms < end_ms:
        for probe in sent(effects, bus.Probe):
            core.receive(core.now_ms, Address("10.0.0.77", 17101), ack_of(core, probe))
        core.tick(core.deadline_ms() or 0)
        effects = core.take_effects()
        assert not sent(effects, bus.AddressHint)


def test_an_ack_of_a_probe_for_another_member_does_not_confirm_an_address() -> None:
    """Two nodes have swapped addresses, so each acks the probes that are meant for the other."""
    core = make_core(members=2)
    effects = receive_from(core, 1, "10.0.0.77")
    (probe,) = sent(effects, bus.Probe)
    answer = bus.Ack(node_id(1), 0, probe.message.number + 100, core.members.view_hash, 0, 0, False)
    core.receive(core.now_ms, Address("10.0.0.77", 17101), answer)
    assert sent(pass_time(core, 700), bus.AddressHint)


def test_a_loopback_address_is_corrected_at_once() -> None:
    core = make_core(members=1)
    core.peers[node_id(1)].host = "127.0.0.1"
    assert sent(receive_from(core, 1, "10.0.0.77"), bus.AddressHint)


def test_a_loopback_address_is_adopted_if_all_members_are_on_one_host() -> None:
    """This lets a node return to loopback after it was given another address by mistake."""
    core = make_core()
    for number in (1, 2):
        add_member(core, number)
        core.peers[node_id(number)].host = "127.0.0.1"
    core.peers[node_id(2)].host = "10.0.0.2"
    report_address(core, "127.0.0.1")
    assert core.me.host == ME.host
    core.peers[node_id(2)].host = "127.0.0.2"
    report_address(core, "127.0.0.1")
    assert core.me.host == "127.0.0.1"


def test_a_node_adopts_and_announces_the_address_it_is_reached_at() -> None:
    core = make_core(members=1)
    before = core.me.incarnation
    answers = sent(report_address(core, "10.0.0.88"), bus.Rumors)
    assert core.me.host == "10.0.0.88"
    assert core.me.incarnation > before
    # The reply goes to the source address too, because the sender may also have moved.
    assert Address("10.0.0.50", 17101) in [send.to for send in answers]


@pytest.mark.parametrize("host", ["127.0.0.1", "0.0.0.0", "fe80::1", "nowhere", ""])
def test_an_unusable_address_is_not_adopted(host: str) -> None:
    core = make_core(members=1)
    report_address(core, host)
    assert core.me.host == ME.host


def test_a_node_with_announce_ip_keeps_its_address_but_replies() -> None:
    core = make_core(announce_ip=ME.host, members=1)
    assert sent(report_address(core, "10.0.0.88"), bus.Rumors)
    assert core.me.host == ME.host


def test_an_address_meant_for_another_node_is_ignored() -> None:
    core = make_core(members=1)
    assert not sent(report_address(core, "10.0.0.88", target=node_id(2)), bus.Rumors)
    assert core.me.host == ME.host


def test_a_node_changes_its_address_at_most_once_per_node_timeout() -> None:
    core = make_core(members=1)
    report_address(core, "10.0.0.88")
    report_address(core, "10.0.0.89")
    assert core.me.host == "10.0.0.88"
    core.tick(core.now_ms + 1000)
    report_address(core, "10.0.0.89")
    assert core.me.host == "10.0.0.89"


def test_the_hostname_of_a_silent_member_is_resolved() -> None:
    core = make_core(members=1)
    core.peers[node_id(1)].hostname = "one.example"
    core._components.prober.probe(core.peers[node_id(1)], indirect=True)
    assert Resolve(node_id(1), "one.example") in pass_time(core, 700)
    core.execute(core.now_ms, HostnameResolved(node_id(1), (ME.host, "10.0.0.77")))
    assert [send.to.host for send in sent(core.take_effects(), bus.AddressHint)] == ["10.0.0.77"]


@pytest.mark.parametrize("seed", [2, 6, 7, 8])
@pytest.mark.slow
def test_two_nodes_that_swap_addresses_do_not_answer_indirect_probes_for_each_other(seed):
    script = Script()
    script.run(
        [f"cluster seed={seed}", "form 3 1", "kill n1", "kill n5", "move n1 10.0.0.5", "move n5 10.0.0.1"]
    )
    cores = [node.core for node in script.cluster.running()]
    moved = script.cluster.id("n1")
    assert script.cluster.run_until(lambda: all(core.peers[moved].host == "10.0.0.5" for core in cores), 1000)
