from __future__ import annotations

from contextlib import suppress
from random import Random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from starling.cluster.core.admin_commands import (
    AddSlots,
    AdminCommand,
    CommandRefused,
    DelSlots,
    FailoverCommand,
    FlushSlots,
    Forget,
    Meet,
    Replicate,
    Reset,
    SetSlotImporting,
    SetSlotMigrating,
    SetSlotNode,
)
from starling.cluster.core.core import Core
from starling.cluster.core.nodes_format import CorruptNodesConf, parse, saved_text
from starling.protocol.gossip import slotset
from starling.protocol.gossip.messages import ClaimFact
from tests.cluster.core.single_core import add_member, deliver, make_core, node_id, rumor

OWNER = "b56f67ce4c5945352a796592162b162cbaf1eff8"
MYSELF = "e1811ddc16dd5b0f1ceeb7753ec071e4fd2adfe5"
# A nodes.conf as written by Redis 7.0.15.
REDIS = (
    f"{OWNER} 127.0.0.1:27102@37102 master - 0 1795229216129 4 connected 1-2 9\n"
    f"{MYSELF} 127.0.0.1:27101@37101 myself,slave {OWNER} 0 0 4 connected\n"
    "vars currentEpoch 4 lastVoteEpoch 3\n"
)


def populated_core() -> Core:
    core = make_core(slots=(1, 2, 3, 7, 16383))
    add_member(core, 1, slots=range(100, 200), epoch=4)
    add_member(core, 2, of=1)
    add_member(core, 3)
    core.peers[node_id(2)].failed = True
    core.peers[node_id(3)].suspected = True
    core.peers[node_id(3)].hostname = "three.example.org"
    core.execute(core.now_ms, SetSlotMigrating((3,), node_id(1)))
    core.execute(core.now_ms, SetSlotImporting((150,), node_id(1)))
    core.epochs.last_vote = 2
    return core


def test_a_file_written_by_redis_is_parsed() -> None:
    snapshot = parse(REDIS)
    assert snapshot.me.node_id == MYSELF
    assert snapshot.me.primary_id == OWNER
    assert (snapshot.current_epoch, snapshot.last_vote_epoch) == (4, 3)
    assert snapshot.peers[0].claims == 0b1000000110


@pytest.mark.parametrize(
    "text",
    [
        REDIS + "\n\n\n",
        REDIS.replace("\n", "\r\n"),
        REDIS.replace(" ", "  "),
        "".join(REDIS.splitlines(keepends=True)[::-1]),
    ],
)
def test_blank_lines_and_the_order_of_lines_do_not_matter(text: str) -> None:
    """An interrupted write by redis-server leaves trailing blank lines. The other cases come from hand
    edits.
    """
    assert parse(text).me.node_id == MYSELF
    assert parse(text).last_vote_epoch == 3


def test_a_saved_view_is_restored() -> None:
    core = populated_core()
    again = make_core(saved=saved_text(core.state))
    kept = ("host", "port", "bus_port", "is_replica", "primary_id", "owned", "hostname")
    assert again.peers[node_id(1)].config_epoch == 4
    for number in (1, 2, 3):
        for name in kept:
            before, after = core.peers[node_id(number)], again.peers[node_id(number)]
            assert getattr(before, name) == getattr(after, name), name
    assert again.me.owned == core.me.owned
    assert (again.migrating, again.importing) == (core.migrating, core.importing)
    assert (again.current_epoch, again.epochs.last_vote) == (4, 2)
    assert again.me.incarnation > core.me.incarnation


def test_randomly_assigned_slots_are_written_as_ranges() -> None:
    """The slot text is cached in chunks of 256 slots, and some of these ranges cross a chunk boundary."""
    rng = Random(3)
    core = make_core()
    slots = {slot for slot in range(16384) if rng.random() < 0.5} | {2047, 2048, 4095, 4096, 4097, 16383}
    core.execute(core.now_ms, AddSlots(tuple(sorted(slots))))
    for _ in range(3):
        ranges = slotset.to_ranges(core.me.owned)
        fields = [str(first) if first == last else f"{first}-{last}" for first, last in ranges]
        assert core.queries.node_line(core.me.node_id).split()[8:] == fields
        core.execute(
            core.now_ms, DelSlots((rng.choice(sorted(slots & set(slotset.to_slots(core.me.owned)))),))
        )


def test_a_cached_line_is_rebuilt_when_any_field_changes() -> None:
    core = populated_core()
    peer = core.peers[node_id(3)]
    changes: dict[str, object] = {
        "host": "10.9.9.9", "port": 7999, "bus_port": 17999, "hostname": "", "tls_port": 8999,
        "shard_id": node_id(5), "suspected": False, "failed": True, "no_address": True, "no_failover": True,
        "ping_sent_ms": 98, "pong_received_ms": 99, "config_epoch": 97, "reachable": not peer.reachable,
        "owned": 5, "is_replica": True, "primary_id": node_id(1),
    }  # fmt: skip
    for name, value in changes.items():
        before = saved_text(core.state)
        setattr(peer, name, value)
        assert saved_text(core.state) != before, name


def test_flags_match_redis() -> None:
    core = populated_core()
    core.execute(core.now_ms, Meet("10.0.0.9", 7009, 17009))
    flags = {line.split()[0]: line.split()[2] for line in core.queries.nodes_text().splitlines()}
    assert flags.pop(core.me.node_id) == "myself,master"
    assert flags.pop(node_id(1)) == "master"
    assert flags.pop(node_id(2)) == "slave,fail"
    assert flags.pop(node_id(3)) == "master,fail?"
    assert list(flags.values()) == ["handshake"]
    assert "handshake" not in saved_text(core.state)


def test_a_replica_is_shown_with_its_primarys_epoch() -> None:
    core = populated_core()
    core.peers[node_id(2)].config_epoch = 77
    assert core.queries.node_line(node_id(2)).split()[6] == "4"
    core.me.claims = core.me.owned = 0
    core.execute(core.now_ms, Replicate(node_id(1), 0))
    assert core.queries.node_line(core.me.node_id).split()[3:7] == [node_id(1), "0", "0", "4"]


def test_a_replica_with_an_unknown_primary_is_saved_and_restored() -> None:
    """The replica became known before its primary did, or its primary has been forgotten."""
    core = make_core()
    add_member(core, 1, of=9)
    add_member(core, 2)
    add_member(core, 3, of=2)
    core.execute(core.now_ms, Forget(node_id(2)))
    again = make_core(saved=saved_text(core.state))
    for number in (1, 3):
        assert again.peers[node_id(number)].is_replica
        assert again.queries.node_line(node_id(number)).split()[2:4] == ["slave", "-"]
    add_member(again, 9)
    add_member(again, 1, of=9)
    assert again.queries.node_line(node_id(1)).split()[2:4] == ["slave", node_id(9)]


def test_slots_on_a_replicas_line_are_ignored() -> None:
    """A redis-server replica accepts ADDSLOTS and saves the slots, but never announces them."""
    snapshot = parse(REDIS.replace("0 0 4 connected\n", "0 0 4 connected 200\n"))
    assert snapshot.me.is_replica
    assert snapshot.me.claims == 0


def random_command(rng: Random, core: Core) -> AdminCommand:
    slot, slots = rng.randrange(8), tuple(slot for slot in range(8) if rng.random() < 0.3)
    other = rng.choice((core.me.node_id, *map(node_id, range(1, 5))))
    choices: tuple[AdminCommand, ...] = (
        AddSlots(slots), DelSlots(slots), FlushSlots(), SetSlotMigrating((slot,), other),
        SetSlotImporting((slot,), other), SetSlotNode((slot,), other), SetSlotNode((slot,), other),
        Replicate(other, 0), Replicate(other, 0), FailoverCommand("TAKEOVER"), Forget(other),
        Reset(slot < 4, 0),
    )  # fmt: skip
    return rng.choice(choices)


def random_claim(rng: Random) -> ClaimFact:
    claimant, primary = node_id(rng.randrange(1, 5)), node_id(rng.randrange(1, 5))
    version, epoch = rng.randrange(2, 30), rng.randrange(9)
    if rng.random() < 0.5 and claimant != primary:
        return ClaimFact(claimant, version, epoch, primary, 0)
    return ClaimFact(claimant, version, epoch, "", rng.getrandbits(8) & rng.getrandbits(8))


@pytest.mark.parametrize("seed", range(60))
def test_random_inputs_keep_slots_on_primaries_and_nodes_conf_loadable(seed: int) -> None:
    rng = Random(seed)
    core = make_core(seed=seed, members=4)
    for _ in range(40):
        if rng.random() < 0.5:
            deliver(core, rng.randrange(1, 5), rumor(1, random_claim(rng)))
        elif rng.random() < 0.7:
            with suppress(CommandRefused):
                core.execute(core.now_ms, random_command(rng, core))
        else:
            core.tick(core.now_ms + rng.choice((1, 50, 1000)))
        peers = core.peers.values()
        assert not any(peer.is_replica and peer.owned for peer in peers)
        assert sum(peer.owned for peer in peers) == slotset.ALL_SLOTS ^ core.slot_map.uncovered
        loaded = {peer.node_id: peer.claims for peer in parse(saved_text(core.state)).peers}
        assert loaded == {peer.node_id: peer.owned for peer in peers}
        assert max(peer.config_epoch for peer in peers) <= core.current_epoch


def test_a_file_truncated_anywhere_is_rejected() -> None:
    text = saved_text(populated_core().state)
    for end in range(len(text) - 1):
        with pytest.raises(CorruptNodesConf, match=r"^line \d+: "):
            parse(text[:end])


def test_a_complete_file_needs_no_final_newline() -> None:
    text = saved_text(populated_core().state)
    for whole in (text, text.replace(" format 2", "").replace(" end 1", "")):
        bare, expected = parse(whole[:-1]), parse(whole)
        assert (bare.last_vote_epoch, bare.incarnation) == (expected.last_vote_epoch, expected.incarnation)
        assert [peer.claims for peer in bare.peers] == [peer.claims for peer in expected.peers]


def test_last_vote_that_may_have_lost_digits_counts_as_the_current_epoch() -> None:
    nodes = saved_text(populated_core().state).partition("vars")[0]
    assert parse(nodes + "vars currentEpoch 120 lastVoteEpoch 12").last_vote_epoch == 120
    assert parse(nodes + "vars currentEpoch 120 lastVoteEpoch 12\n").last_vote_epoch == 12


@pytest.mark.parametrize(
    ("before", "after", "reason"),
    [
        ("vars currentEpoch", "vars currentEpohc", "no currentEpoch"),
        ("lastVoteEpoch 3", "lastVoteEpoch -3", "bad number '-3'"),
        ("myself,slave", "myself,slaev", "unknown flags"),
        ("myself,slave", "myself,master", "only a replica"),
        ("myself,", "", "no line has the myself flag"),
        ("1-2 9", "1-2 2", "listed twice"),
        ("1-2 9", "2-1 9", "bad range"),
        ("1-2 9", "1-2 16384", "bad number"),
        ("1-2 9", "[1->-x]", "bad slot"),
        (":27102@37102", ":27102", "bad address"),
        (":27102@37102", ":99999@37102", "bad number"),
        ("b56f67ce", "X56f67ce", "bad node id"),
        (f"myself,slave {OWNER}", "myself,slave -", "without a primary"),
        (" 0 0 4 connected", "", "at least eight fields"),
        ("slave b56f67ce4c", "slave b56f67ce4d", "unknown primary"),
        ("master - ", "myself,master - ", "a second line has the myself flag"),
    ],
)
def test_parse_errors_give_the_reason(before: str, after: str, reason: str) -> None:
    assert before in REDIS
    with pytest.raises(CorruptNodesConf, match=reason):
        parse(REDIS.replace(before, after, 1))


@settings(max_examples=300)
@given(st.data())
@pytest.mark.slow
def test_a_damaged_file_is_parsed_or_rejected_cleanly(data: st.DataObject) -> None:
    text = list(REDIS)
    for _ in range(data.draw(st.integers(1, 5))):
        text[data.draw(st.integers(0, len(text) - 1))] = data.draw(st.sampled_from("0a -\n[]>,:@é²"))
    try:
        snapshot = parse("".join(text))
    except CorruptNodesConf:
        return
    assert snapshot.me in snapshot.peers


def test_a_file_without_a_line_for_this_node_is_rejected() -> None:
    for text in ("", "\n", "vars currentEpoch 1 lastVoteEpoch 0\n", "\0\0\0", "vars\n"):
        with pytest.raises(CorruptNodesConf):
            make_core(saved=text)
