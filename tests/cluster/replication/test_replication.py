"""Tests replication IDs, offsets, and the choice between a partial and a full resync."""

from __future__ import annotations

import random
from operator import attrgetter
from types import SimpleNamespace
from unittest.mock import Mock

from starling.cluster.replication.primary import ONLINE, Replica
from starling.cluster.replication.primary_side import PrimarySide
from starling.cluster.replication.replica_side import ReplicaSide
from starling.cluster.replication.replication import NO_ID, Replication
from starling.cluster.spec.options import ServerOptions
from starling.protocol.history import Offer
from starling.protocol.position import Position
from starling.protocol.psync import Continue, FullResync
from starling.protocol.resp.primitives import encode_command
from tests.support.stream import take_stream

OPTIONS = ServerOptions()
NO_AOF = SimpleNamespace(covers=lambda _: False, idle_start=lambda: range(0))
PORT = attrgetter("port")
SET = encode_command([b"SET", b"k", b"v"])
SELECT_0 = encode_command([b"SELECT", b"0"])


def parts(seed: int = 1) -> tuple[Replication, PrimarySide, ReplicaSide]:
    replication = Replication(OPTIONS, random.Random(seed), Mock())
    return replication, PrimarySide(replication, OPTIONS), ReplicaSide(replication, OPTIONS)


def attached(primary_side: PrimarySide, *, state: str = ONLINE, now_ms: int = 1000) -> Replica:
    replica = Replica(7, "10.0.0.2", port=6380, supports_psync2=True)
    primary_side.attach(replica, now_ms)
    replica.state = state
    return replica


def test_there_is_no_stream_until_a_replica_connects() -> None:
    replication, _, _ = parts()
    replication.feed(SET)
    assert not replication.feeds_anyone()
    assert (replication.offset, take_stream(replication)) == (0, b"")


def test_the_first_replica_starts_a_history_with_a_new_id() -> None:
    replication, primary_side, _ = parts()
    before = replication.id
    attached(primary_side)
    assert len(replication.id) == 40
    assert replication.id != before
    assert replication.feeds_anyone()


def test_select_precedes_the_first_write_and_each_database_change() -> None:
    replication, primary_side, _ = parts()
    attached(primary_side)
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
    replication, primary_side, _ = parts()
    attached(primary_side)
    assert replication.database == 0
    replication.feed(SET, 3)
    assert replication.database == 3
    replication.full_sync_started()
    assert replication.database == 3


def test_a_flush_is_scheduled_once_per_batch() -> None:
    replication, primary_side, _ = parts()
    attached(primary_side)
    replication.feed(SET)
    replication.feed(SET)
    assert replication.links.flush_stream_soon.call_count == 1
    replication.flush_outgoing()
    replication.feed(SET)
    assert replication.links.flush_stream_soon.call_count == 2


def test_an_offset_within_the_backlog_gets_a_partial_resync() -> None:
    replication, primary_side, _ = parts()
    replica = attached(primary_side)
    replication.feed(SET)
    replication.flush_outgoing()
    answer, line = primary_side.answer_psync(replica, replication.id.upper(), 1, NO_AOF)
    assert answer == Continue(replication.id)
    assert line.startswith("Partial resynchronization request from 10.0.0.2:6380 accepted.")
    answer, _ = primary_side.answer_psync(replica, replication.id, replication.offset + 1, NO_AOF)
    assert answer == Continue(replication.id)
    replica.supports_psync2 = False
    answer, _ = primary_side.answer_psync(replica, replication.id, 1, NO_AOF)
    assert answer == Continue()
    assert primary_side.partial_syncs == 3


def test_an_unknown_id_or_offset_gets_a_full_sync() -> None:
    replication, primary_side, _ = parts()
    replica = attached(primary_side)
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
        assert primary_side.answer_psync(replica, requested_id, offset, NO_AOF)[0] == full
    assert primary_side.partial_refusals == 4


def test_other_replicas_can_resume_from_a_promoted_one_up_to_its_offset() -> None:
    replication, primary_side, replica_side = parts()
    replica_side.replicate_from("10.0.0.9", 6379, 1000)
    replication.adopt("a" * 40, 500)
    replication.feed_verbatim(SET, has_replicas=True)
    replication.flush_outgoing()
    replica_side.promote()
    end = 500 + len(SET)
    assert (replication.id2, replication.offset2) == ("a" * 40, end + 1)
    assert replication.id not in ("a" * 40, NO_ID)
    sibling = attached(primary_side)
    assert primary_side.answer_psync(sibling, "a" * 40, 501, NO_AOF)[0] == Continue(replication.id)
    assert primary_side.answer_psync(sibling, "a" * 40, end + 1, NO_AOF)[0] == Continue(replication.id)
    # A replica that is ahead of the promoted one holds writes that must be discarded.
    assert isinstance(primary_side.answer_psync(sibling, "a" * 40, end + 2, NO_AOF)[0], FullResync)


def test_a_demoted_primary_keeps_its_id_and_offset() -> None:
    replication, primary_side, replica_side = parts()
    attached(primary_side)
    replication.feed(SET)
    own = replication.id, replication.offset
    replica_side.replicate_from("10.0.0.9", 6379, 5000)
    assert (replication.id, replication.offset) == own
    assert not replication.feeds_anyone()
    replication.feed(SET)
    assert replication.offset == own[1]


def test_a_primary_without_a_backlog_changes_its_id_when_demoted() -> None:
    replication, _, replica_side = parts()
    before = replication.id
    replica_side.replicate_from("10.0.0.9", 6379, 5000)
    assert replication.id != before


def test_a_replica_forwards_the_stream_with_the_same_offsets() -> None:
    replication, primary_side, replica_side = parts()
    replica_side.replicate_from("10.0.0.9", 6379, 1000)
    replication.adopt("a" * 40, 500)
    sub_replica = attached(primary_side)
    replication.feed_verbatim(SET, has_replicas=True)
    assert take_stream(replication) == SET
    assert replication.offset == 500 + len(SET)
    assert primary_side.answer_psync(sub_replica, "a" * 40, 501, NO_AOF)[0] == Continue("a" * 40)


def test_a_changed_replication_id_keeps_the_old_one_as_id2() -> None:
    replication, _, replica_side = parts()
    replica_side.replicate_from("10.0.0.9", 6379, 1000)
    replication.adopt("a" * 40, 500)
    replication.switch_id("")
    replication.switch_id("a" * 40)
    replication.switch_id("b" * 40)
    assert (replication.id, replication.id2, replication.offset2) == ("b" * 40, "a" * 40, 501)


def test_replicas_are_pinged_periodically() -> None:
    replication, primary_side, _ = parts()
    primary_side.tick(10_000)
    attached(primary_side)
    primary_side.tick(19_900)
    assert take_stream(replication) == b""  # the period does not restart when a replica connects
    primary_side.tick(20_000)
    primary_side.tick(20_100)
    assert take_stream(replication) == encode_command([b"PING"])
    primary_side.tick(30_000)
    assert take_stream(replication) == encode_command([b"PING"])
    # During a manual failover, a PING would move the offset that the replica must reach.
    replication.offset_frozen = True
    primary_side.tick(40_000)
    assert take_stream(replication) == b""
    replication.offset_frozen = False
    primary_side.tick(40_100)
    assert take_stream(replication) == encode_command([b"PING"])


def test_the_backlog_is_freed_after_repl_backlog_ttl() -> None:
    replication, primary_side, _ = parts()
    replica = attached(primary_side)
    replication.feed(SET)
    primary_side.detach(replica)
    primary_side.tick(10_000)
    old_id = replication.id
    ttl_ms = OPTIONS.repl_backlog_ttl * 1000
    primary_side.tick(10_000 + ttl_ms)
    assert primary_side.info_fields(0, PORT)["repl_backlog_active"] == 1
    primary_side.tick(10_001 + ttl_ms)
    assert primary_side.info_fields(0, PORT)["repl_backlog_active"] == 0
    assert replication.id != old_id


def test_info_of_a_primary() -> None:
    replication, primary_side, replica_side = parts()
    replica = attached(primary_side)
    replication.feed(SET)
    primary_side.acknowledge(replica, 12, 4000)
    fields = primary_side.info_fields(6500, PORT)
    assert replica_side.info_fields(6500) == {"role": "master"}
    assert fields["slave0"] == "ip=10.0.0.2,port=6380,state=online,offset=12,lag=2"
    assert fields["master_repl_offset"] == replication.offset
    assert fields["repl_backlog_first_byte_offset"] == 1
    assert fields["repl_backlog_histlen"] == replication.offset


def test_info_of_a_replica_whose_link_is_down() -> None:
    _, _, replica_side = parts()
    replica_side.replicate_from("10.0.0.9", 6379, 1000)
    fields = replica_side.info_fields(4500)
    assert list(fields)[:4] == ["role", "master_host", "master_port", "master_link_status"]
    assert (fields["role"], fields["master_link_status"]) == ("slave", "down")
    assert fields["master_link_down_since_seconds"] == -1
    assert fields["master_last_io_seconds_ago"] == -1
    replica_side.link.was_up = True
    replica_side.replicate_from("10.0.0.10", 6379, 1000)
    assert replica_side.info_fields(4500)["master_link_down_since_seconds"] == 3


def test_a_former_primary_learns_where_it_diverged_and_what_it_discards() -> None:
    (old, _, _), (new, primary_side, replica_side) = parts(1), parts(2)
    old.create_backlog()
    old.feed(encode_command([b"SET", b"k", b"1"]))
    new.adopt(old.id, old.offset)
    diverged_at = old.offset
    old.feed(encode_command([b"SET", b"k", b"2"]))
    old.feed(encode_command([b"PING"]))
    old.flush_outgoing()
    replica_side.replicate_from("h", 1, 0)
    replica_side.promote()
    for node_id, expected in (("", -1), ("a" * 40, diverged_at)):
        answer, _ = primary_side.answer_psync(
            Replica(2, "h", node_id=node_id), old.id, old.offset + 1, NO_AOF
        )
        assert isinstance(answer, FullResync)
        assert answer.diverged_at == expected
    assert old.describe_discarded_writes(diverged_at) == f"{old.offset - diverged_at} bytes, 1 commands"
    assert "not in the backlog" in old.describe_discarded_writes(-1)


def test_a_replica_loaded_from_a_file_is_behind_until_it_catches_up() -> None:
    replication, _, replica_side = parts()
    found = []
    replica_side.node_id = "f" * 40
    replication.resume(Offer(Position("a" * 40, 500), 500), 0, as_replica=True)
    replica_side.replicate_from("10.0.0.1", 7000, 0)
    replica_side.link.state = "connected"
    for primary_offset, data in ((503, b"ab"), (503, b"c"), (600, b"")):
        replica_side.catch_up_to(primary_offset)
        replication.feed_verbatim(data, has_replicas=True)
        found.append(replica_side.has_reached_primary)
    assert found == [False, True, False]


def test_continue_includes_the_primarys_offset_for_a_cluster_replica() -> None:
    replication, primary_side, _ = parts()
    attached(primary_side)
    replication.feed(SET)
    replication.flush_outgoing()
    known, end = Replica(2, "10.0.0.3", supports_psync2=True, node_id="f" * 40), replication.offset
    assert primary_side.answer_psync(known, replication.id, end - 4, NO_AOF)[0] == Continue(
        replication.id, end
    )
