"""Tests replication IDs, offsets, and the choice between a partial and a full resync."""

from __future__ import annotations

import random

from starling.cluster.replication.primary import ONLINE, Replica
from starling.cluster.replication.replication import NO_ID, Replication
from starling.cluster.spec.options import ServerOptions
from starling.protocol.history import Offer
from starling.protocol.position import Position
from starling.protocol.psync import Continue, FullResync
from starling.protocol.resp.primitives import encode_command
from tests.support.stream import take_stream

SET = encode_command([b"SET", b"k", b"v"])
SELECT_0 = encode_command([b"SELECT", b"0"])


def primary(*, seed: int = 1) -> Replication:
    return Replication(ServerOptions(), random.Random(seed))


def attached(replication: Replication, *, state: str = ONLINE, now_ms: int = 1000) -> Replica:
    replica = Replica(7, "10.0.0.2", port=6380, supports_psync2=True)
    replication.attach(replica, now_ms)
    replica.state = state
    return replica


def test_there_is_no_stream_until_a_replica_connects() -> None:
    replication = primary()
    replication.feed(SET)
    assert not replication.feeds_anyone()
    assert (replication.offset, take_stream(replication)) == (0, b"")


def test_the_first_replica_starts_a_history_with_a_new_id() -> None:
    replication = primary()
    before = replication.id
    attached(replication)
    assert len(replication.id) == 40
    assert replication.id != before
    assert replication.feeds_anyone()


def test_select_precedes_the_first_write_and_each_database_change() -> None:
    replication = primary()
    attached(replication)
    replication.feed(SET)
    replication.feed(SET)
    replication.feed(SET, 3)
    expected = SELECT_0 + SET + SET + encode_command([b"SELECT", b"3"]) + SET
    assert take_stream(replication) == expected
    assert replication.offset == len(expected)
    replication.full_sync_started()
    replication.feed(SET, 3)
    assert take_stream(replication) == encode_command([b"SELECT", b"3"]) + SET


def test_database_is_the_one_that_the_stream_selected() -> None:
    replication = primary()
    attached(replication)
    assert replication.database == 0
    replication.feed(SET, 3)
    assert replication.database == 3
    replication.full_sync_started()
    assert replication.database == 3


def test_on_outgoing_is_called_once_per_batch() -> None:
    replication, calls = primary(), []
    replication.on_outgoing = lambda: calls.append(replication.offset)
    attached(replication)
    replication.feed(SET)
    replication.feed(SET)
    assert len(calls) == 1
    replication.flush_outgoing()
    replication.feed(SET)
    assert len(calls) == 2


def test_an_offset_within_the_backlog_gets_a_partial_resync() -> None:
    replication = primary()
    replica = attached(replication)
    replication.feed(SET)
    replication.flush_outgoing()
    answer, line = replication.answer_psync(replica, replication.id.upper(), 1)
    assert answer == Continue(replication.id)
    assert line.startswith("Partial resynchronization request from 10.0.0.2:6380 accepted.")
    answer, _ = replication.answer_psync(replica, replication.id, replication.offset + 1)
    assert answer == Continue(replication.id)
    replica.supports_psync2 = False
    answer, _ = replication.answer_psync(replica, replication.id, 1)
    assert answer == Continue()
    assert replication.partial_syncs == 3


def test_an_unknown_id_or_offset_gets_a_full_sync() -> None:
    replication = primary()
    replica = attached(replication)
    replication.feed(SET)
    replication.flush_outgoing()
    full = FullResync(replication.id, replication.offset)
    for requested_id, offset in (
        ("?", -1),
        ("f" * 40, 1),
        (replication.id, 0),
        (replication.id, 1000),
        (NO_ID, 1),
    ):
        assert replication.answer_psync(replica, requested_id, offset)[0] == full
    assert replication.partial_refusals == 4


def test_other_replicas_can_resume_from_a_promoted_one_up_to_its_offset() -> None:
    replication = primary()
    replication.replicate_from("10.0.0.9", 6379, 1000)
    replication.adopt("a" * 40, 500)
    replication.feed_verbatim(SET)
    replication.flush_outgoing()
    replication.promote(2000)
    end = 500 + len(SET)
    assert (replication.id2, replication.offset2) == ("a" * 40, end + 1)
    assert replication.id not in ("a" * 40, NO_ID)
    sibling = attached(replication)
    assert replication.answer_psync(sibling, "a" * 40, 501)[0] == Continue(replication.id)
    assert replication.answer_psync(sibling, "a" * 40, end + 1)[0] == Continue(replication.id)
    # A replica that is ahead of the promoted one holds writes that must be discarded.
    assert isinstance(replication.answer_psync(sibling, "a" * 40, end + 2)[0], FullResync)


def test_a_demoted_primary_keeps_its_id_and_offset() -> None:
    replication = primary()
    attached(replication)
    replication.feed(SET)
    own = replication.id, replication.offset
    replication.replicate_from("10.0.0.9", 6379, 5000)
    assert (replication.id, replication.offset) == own
    assert not replication.feeds_anyone()
    replication.feed(SET)
    assert replication.offset == own[1]


def test_a_primary_without_a_backlog_changes_its_id_when_demoted() -> None:
    replication = primary()
    before = replication.id
    replication.replicate_from("10.0.0.9", 6379, 5000)
    assert replication.id != before


def test_a_replica_forwards_the_stream_with_the_same_offsets() -> None:
    replication = primary()
    replication.replicate_from("10.0.0.9", 6379, 1000)
    replication.adopt("a" * 40, 500)
    sub_replica = attached(replication)
    replication.feed_verbatim(SET)
    assert take_stream(replication) == SET
    assert replication.offset == 500 + len(SET)
    assert replication.answer_psync(sub_replica, "a" * 40, 501)[0] == Continue("a" * 40)


def test_a_changed_replication_id_keeps_the_old_one_as_id2() -> None:
    replication = primary()
    replication.replicate_from("10.0.0.9", 6379, 1000)
    replication.adopt("a" * 40, 500)
    assert not replication.switch_id("")
    assert not replication.switch_id("a" * 40)
    assert replication.switch_id("b" * 40)
    assert (replication.id, replication.id2, replication.offset2) == ("b" * 40, "a" * 40, 501)


def test_replicas_are_pinged_periodically() -> None:
    replication = primary()
    replication.tick(10_000)
    attached(replication)
    replication.tick(19_900)
    assert take_stream(replication) == b""  # the period does not restart when a replica connects
    replication.tick(20_000)
    replication.tick(20_100)
    assert take_stream(replication) == encode_command([b"PING"])
    replication.tick(30_000)
    assert take_stream(replication) == encode_command([b"PING"])
    # During a manual failover, a PING would move the offset that the replica must reach.
    replication.offset_frozen = True
    replication.tick(40_000)
    assert take_stream(replication) == b""
    replication.offset_frozen = False
    replication.tick(40_100)
    assert take_stream(replication) == encode_command([b"PING"])


def test_the_backlog_is_freed_after_repl_backlog_ttl() -> None:
    replication = primary()
    replica = attached(replication)
    replication.feed(SET)
    replication.detach(replica, 10_000)
    old_id = replication.id
    ttl_ms = replication._options.repl_backlog_ttl * 1000
    replication.tick(10_000 + ttl_ms)
    assert replication.info_fields(0)["repl_backlog_active"] == 1
    replication.tick(10_001 + ttl_ms)
    assert replication.info_fields(0)["repl_backlog_active"] == 0
    assert replication.id != old_id


def test_info_of_a_primary() -> None:
    replication = primary()
    replica = attached(replication)
    replication.feed(SET)
    replication.attachments.acknowledge(replica, 12, 4000)
    fields = replication.info_fields(6500)
    assert fields["role"] == "master"
    assert fields["slave0"] == "ip=10.0.0.2,port=6380,state=online,offset=12,lag=2"
    assert fields["master_repl_offset"] == replication.offset
    assert fields["repl_backlog_first_byte_offset"] == 1
    assert fields["repl_backlog_histlen"] == replication.offset


def test_info_of_a_replica_whose_link_is_down() -> None:
    replication = primary()
    replication.replicate_from("10.0.0.9", 6379, 1000)
    fields = replication.info_fields(4500)
    assert list(fields)[:4] == ["role", "master_host", "master_port", "master_link_status"]
    assert (fields["role"], fields["master_link_status"]) == ("slave", "down")
    assert fields["master_link_down_since_seconds"] == -1
    assert fields["master_last_io_seconds_ago"] == -1
    replication.link.was_up = True
    replication.replicate_from("10.0.0.10", 6379, 1000)
    assert replication.info_fields(4500)["master_link_down_since_seconds"] == 3


def test_a_former_primary_learns_where_it_diverged_and_what_it_discards() -> None:
    old, new = Replication(ServerOptions(), random.Random(1)), Replication(ServerOptions(), random.Random(2))
    old.attach(Replica(1, "h"), 0)
    old.feed(encode_command([b"SET", b"k", b"1"]))
    new.adopt(old.id, old.offset)
    diverged_at = old.offset
    old.feed(encode_command([b"SET", b"k", b"2"]))
    old.feed(encode_command([b"PING"]))
    old.flush_outgoing()
    new.replicate_from("h", 1, 0)
    new.promote(0)
    for node_id, expected in (("", -1), ("a" * 40, diverged_at)):
        answer, _ = new.answer_psync(Replica(2, "h", node_id=node_id), old.id, old.offset + 1)
        assert isinstance(answer, FullResync)
        assert answer.diverged_at == expected
    assert old.describe_discarded_writes(diverged_at) == f"{old.offset - diverged_at} bytes, 1 commands"
    assert "not in the backlog" in old.describe_discarded_writes(-1)


def test_a_replica_loaded_from_a_file_is_behind_until_it_catches_up() -> None:
    replication, found = primary(), []
    replication.node_id = "f" * 40
    replication.resume(Offer(Position("a" * 40, 500), 500), 0, 0, as_replica=True)
    replication.replicate_from("10.0.0.1", 7000, 0)
    replication.link.state = "connected"
    for primary_offset, data in ((503, b"ab"), (503, b"c"), (600, b"")):
        replication.partial_sync_accepted(primary_offset)
        replication.feed_verbatim(data)
        found.append(replication.has_reached_primary)
    assert found == [False, True, False]


def test_continue_includes_the_primarys_offset_for_a_cluster_replica() -> None:
    replication = primary()
    attached(replication)
    replication.feed(SET)
    replication.flush_outgoing()
    known, end = Replica(2, "10.0.0.3", supports_psync2=True, node_id="f" * 40), replication.offset
    assert replication.answer_psync(known, replication.id, end - 4)[0] == Continue(replication.id, end)
