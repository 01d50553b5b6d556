"""Tests the replica's link state machine by feeding it the bytes that a primary would send."""

from __future__ import annotations

import random
from unittest.mock import Mock

import pytest

from starling.cluster.replication.primary_side import PrimarySide
from starling.cluster.replication.replica import (
    AckDue,
    Apply,
    DropReplicas,
    Effect,
    Hangup,
    Log,
    PrimaryLink,
    SnapshotBegins,
    SnapshotChunk,
    SnapshotEnds,
    Write,
)
from starling.cluster.replication.replica_side import ReplicaSide
from starling.cluster.replication.replication import Replication
from starling.cluster.spec.options import ServerOptions
from starling.hot_path import IS_COMPILED
from starling.protocol.gossip.capabilities import NEWER_TYPES
from starling.protocol.psync import DATA_FEATURES
from starling.protocol.resp.primitives import encode_command

HISTORY = "a" * 40
OTHER = "b" * 40
SET = encode_command([b"SET", b"k", b"v"])
GETACK = encode_command([b"REPLCONF", b"GETACK", b"*"])


class Link:
    """A test wrapper around PrimaryLink, the replica's replication state machine. It starts connected at time
    1000 ms, and records every action (send, log, apply) that the state machine requests.
    """

    def __init__(self, **options: object) -> None:
        self.options = ServerOptions()
        for name, value in options.items():
            self.options.set(name.replace("_", "-"), [str(value)])
        self.replication = Replication(self.options, random.Random(5), Mock())
        self.side = ReplicaSide(self.replication, self.options)
        self.side.replicate_from("10.0.0.1", 6379, 900)
        self.open(950)
        self.effects: list[Effect] = []
        self.machine.connected(1000)
        self.take()

    def open(self, now_ms: int) -> None:
        primary_side = PrimarySide(self.replication, self.options)
        caller = Mock(
            member_login=list,
            describe_data=bytes,
            kept_data=bytes,
            stored_offset=lambda: self.replication.offset,
        )
        self.machine = PrimaryLink(self.replication, primary_side, self.side, self.options, caller, now_ms)

    def take(self) -> list[Effect]:
        new = self.machine.take_effects()
        self.effects += new
        return new

    def receive(self, data: bytes, now_ms: int = 1000) -> list[Effect]:
        self.machine.received(now_ms, data)
        return self.take()

    def written(self) -> list[bytes]:
        return [each.data for each in self.effects if isinstance(each, Write)]

    def logged(self) -> list[str]:
        return [each.text for each in self.effects if isinstance(each, Log)]

    def online(self, offset: int = 100) -> Link:
        """Completes the handshake and a full sync that ends at `offset`."""
        self.receive(b"+PONG\r\n+OK\r\n+OK\r\n")
        self.receive(b"+FULLRESYNC %b %d\r\n$3\r\nRDB" % (HISTORY.encode(), offset))
        self.machine.loaded(1000)
        self.take()
        return self


def only[E: Effect](effects: list[Effect], kind: type[E]) -> list[E]:
    return [each for each in effects if isinstance(each, kind)]


def test_the_error_of_repeated_full_syncs_stays_until_one_succeeds() -> None:
    link, shown = Link(), []
    for _ in range(3):
        link.receive(b"+PONG\r\n+OK\r\n+OK\r\n")
        shown.append(link.side.link.error.partition(":")[0])
        link.machine.closed(1000, "")
        link.open(1000)
        link.machine.connected(1000)
    assert shown == ["", "", "The last 2 full syncs failed"]
    assert not link.online().side.link.error


def test_the_handshake_advances_one_reply_line_at_a_time() -> None:
    link = Link(port=7001)
    assert link.written() == [encode_command([b"PING"])]
    link.receive(b"+PO")
    assert len(link.written()) == 1
    link.receive(b"NG\r\n")
    assert link.written()[1:] == [
        encode_command([b"REPLCONF", b"listening-port", b"7001"]),
        encode_command(
            f"REPLCONF capa eof capa psync2 capa field-ends capa features:{DATA_FEATURES | NEWER_TYPES} "
            "capa rdb-channel-repl version 9.0.0".encode().split()
        ),
    ]
    own = link.replication.id.encode()
    link.receive(b"+OK\r\n+OK\r\n")
    assert link.written()[3:] == [encode_command([b"PSYNC", own, b"1"])]
    assert link.side.link_state == "handshake"


def test_the_handshake_sends_the_configured_credentials_and_address() -> None:
    link = Link(
        masterauth="secret", masteruser="repl", replica_announce_ip="1.2.3.4", replica_announce_port=99
    )
    link.receive(b"-NOAUTH Authentication required.\r\n")
    assert link.written()[1:] == [
        encode_command([b"AUTH", b"repl", b"secret"]),
        encode_command([b"REPLCONF", b"listening-port", b"99"]),
        encode_command([b"REPLCONF", b"ip-address", b"1.2.3.4"]),
        encode_command(
            f"REPLCONF capa eof capa psync2 capa field-ends capa features:{DATA_FEATURES | NEWER_TYPES} "
            "capa rdb-channel-repl version 9.0.0".encode().split()
        ),
    ]


def test_an_auth_error_closes_the_link_but_replconf_errors_do_not() -> None:
    link = Link(masterauth="secret")
    link.receive(b"+PONG\r\n-WRONGPASS no\r\n")
    assert link.effects[-1] == Hangup()
    assert "Unable to AUTH to MASTER: -WRONGPASS no" in link.logged()
    other = Link()
    other.receive(b"+PONG\r\n-ERR what\r\n+OK\r\n")
    assert other.written()[-1].startswith(b"*3\r\n$5\r\nPSYNC")


def test_a_full_sync_of_known_length() -> None:
    link = Link()
    link.receive(b"+PONG\r\n+OK\r\n+OK\r\n")
    effects = link.receive(b"+FULLRESYNC %b 100\r\n" % HISTORY.encode())
    assert only(effects, Log)[0].text == f"Full resync from master: {HISTORY}:100"
    assert link.receive(b"\n\n") == []
    effects = link.receive(b"$6\r\nabc")
    assert [SnapshotBegins(6, False), SnapshotChunk(b"abc")] == [
        each for each in effects if not isinstance(each, Log)
    ]
    assert link.side.info_fields(1000)["master_sync_left_bytes"] == 3
    effects = link.receive(b"def" + SET)
    assert [SnapshotChunk(b"def"), SnapshotEnds()] == [each for each in effects if not isinstance(each, Log)]
    assert link.side.link_state == "sync"
    link.machine.loaded(2000)
    effects = link.take()
    assert DropReplicas() in effects
    assert only(effects, Write) == [Write(encode_command([b"REPLCONF", b"ACK", b"100"]))]
    assert only(effects, Apply) == [Apply([[b"SET", b"k", b"v"]], [])]
    assert (link.replication.id, link.replication.offset) == (HISTORY, 100 + len(SET))
    assert link.side.link_up


def test_a_full_sync_that_ends_with_an_eof_marker() -> None:
    link, marker = Link(), b"x" * 40
    link.receive(b"+PONG\r\n+OK\r\n+OK\r\n+FULLRESYNC %b 0\r\n$EOF:%b\r\n" % (HISTORY.encode(), marker))
    link.receive(b"abc" + marker[:20])
    link.receive(marker[20:])
    assert b"".join(each.data for each in only(link.effects, SnapshotChunk)) == b"abc"
    assert link.effects[-1] == SnapshotEnds()


def test_a_reconnect_uses_a_partial_resync() -> None:
    link = Link().online()
    link.receive(SET)
    link.machine.closed(3000, "reset")
    assert "Caching the disconnected master state." in only(link.take(), Log)[-1].text
    assert link.side.link.down_since_ms == 3000
    link.open(4000)
    link.machine.connected(4000)
    link.receive(b"+PONG\r\n+OK\r\n+OK\r\n", 4000)
    psync = encode_command([b"PSYNC", HISTORY.encode(), b"%d" % (101 + len(SET))])
    assert link.written()[-1] == psync
    effects = link.receive(b"+CONTINUE\r\n" + SET, 4000)
    assert only(effects, Apply) == [Apply([[b"SET", b"k", b"v"]], [])]
    assert only(effects, DropReplicas) == []
    assert "Successful partial resynchronization with master." in link.logged()
    assert link.replication.offset == 100 + 2 * len(SET)


def test_a_new_replication_id_disconnects_our_own_replicas() -> None:
    link = Link().online()
    link.open(4000)
    link.machine.connected(4000)
    effects = link.receive(b"+PONG\r\n+OK\r\n+OK\r\n+CONTINUE %b\r\n" % OTHER.encode(), 4000)
    assert only(effects, DropReplicas) == [DropReplicas()]
    assert (link.replication.id, link.replication.id2) == (OTHER, HISTORY)


def test_every_stream_byte_advances_the_offset_and_is_forwarded() -> None:
    link = Link().online()
    stream = encode_command([b"PING"]) + SET + encode_command([b"SELECT", b"0"]) + SET
    effects = link.receive(stream)
    assert only(effects, Apply) == [
        Apply([[b"SET", b"k", b"v"], [b"SELECT", b"0"], [b"SET", b"k", b"v"]], [])
    ]
    assert link.replication.offset == 100 + len(stream)
    assert link.replication.backlog.since(link.replication.backlog.first_offset) == stream


def test_a_partial_command_does_not_advance_the_offset() -> None:
    link = Link().online()
    link.receive(SET + SET[:-3])
    assert link.replication.offset == 100 + len(SET)
    link.machine.closed(2000, "")
    assert link.replication.offset == 100 + len(SET)


def test_a_transaction_is_applied_and_counted_at_its_exec() -> None:
    link = Link().online()
    effects = link.receive(encode_command([b"MULTI"]) + SET)
    assert only(effects, Apply) == []
    assert link.replication.offset == 100
    effects = link.receive(SET + encode_command([b"EXEC"]))
    assert only(effects, Apply) == [Apply([[b"MULTI"], *[[b"SET", b"k", b"v"]] * 2, [b"EXEC"]], [])]
    assert link.replication.offset == 100 + 2 * len(SET) + len(
        encode_command([b"MULTI"]) + encode_command([b"EXEC"])
    )


def test_getack_is_answered_after_the_whole_read_is_applied() -> None:
    link = Link().online()
    set_again = [[b"SET", b"k", b"v"], [b"SET", b"k", b"v"]]
    assert link.receive(SET + GETACK + SET) == [Apply(set_again, []), AckDue()]
    link.machine.acknowledge(2000)
    offset = 100 + 2 * len(SET) + len(GETACK)
    assert link.take() == [Write(encode_command([b"REPLCONF", b"ACK", b"%d" % offset]))]


def test_a_replica_with_an_aof_reports_its_fsynced_offset() -> None:
    link = Link().online()
    link.replication.synced_offset = 90
    link.machine.acknowledge(2000)
    assert link.take() == [Write(encode_command([b"REPLCONF", b"ACK", b"100", b"FACK", b"90"]))]


def test_the_replica_acknowledges_once_a_second() -> None:
    link = Link().online()
    link.machine.tick(1900)
    assert link.take() == []
    link.machine.tick(2000)
    assert link.take() == [Write(encode_command([b"REPLCONF", b"ACK", b"100"]))]


def test_a_silent_primary_times_out() -> None:
    for link, message in (
        (Link(), "Timeout connecting to the MASTER..."),
        (Link().online(), "MASTER timeout: no data nor PING received..."),
    ):
        link.machine.tick(1000 + link.options.repl_timeout * 1000)
        assert Hangup() not in link.take()
        link.machine.tick(1001 + link.options.repl_timeout * 1000)
        assert link.take()[-1] == Hangup()
        assert message in link.logged()


def test_garbage_ends_the_link_at_every_stage() -> None:
    for prefix, garbage in (
        (b"", b"nonsense\r\n"),
        (b"", b"x" * 70_000),
        (b"+PONG\r\n+OK\r\n+OK\r\n", b"+WHAT\r\n"),
        (b"+PONG\r\n+OK\r\n+OK\r\n", b"-NOMASTERLINK later\r\n"),
        (b"+PONG\r\n+OK\r\n+OK\r\n+FULLRESYNC %b 0\r\n" % HISTORY.encode(), b"hello\r\n"),
        (b"+PONG\r\n+OK\r\n+OK\r\n+FULLRESYNC %b 0\r\n" % HISTORY.encode(), b"-ERR broke\r\n"),
    ):
        link = Link()
        link.receive(prefix)
        assert link.receive(garbage)[-1] == Hangup()
        assert link.receive(b"more") == []


def test_commands_before_garbage_in_the_stream_are_applied() -> None:
    link = Link().online()
    effects = link.receive(SET + b"*1\r\n?bad\r\n")
    assert only(effects, Apply) == [Apply([[b"SET", b"k", b"v"]], [])]
    assert effects[-1] == Hangup()
    assert link.replication.offset == 100 + len(SET)


def test_a_failed_full_sync_keeps_the_id_and_offset() -> None:
    link = Link()
    own = link.replication.id
    link.receive(b"+PONG\r\n+OK\r\n+OK\r\n+FULLRESYNC %b 9\r\n$1\r\nx" % HISTORY.encode())
    link.machine.full_sync_failed("at 0: wrong signature")
    assert link.take()[-1] == Hangup()
    assert (link.replication.id, link.replication.offset) == (own, 0)


@pytest.mark.skipif(IS_COMPILED, reason="the compiled backlog cannot be patched")
def test_a_backlog_without_memory_starts_again_instead_of_leaving_a_gap(monkeypatch):
    link = Link().online()
    monkeypatch.setattr(link.replication.backlog, "append", Mock(side_effect=MemoryError))
    assert only(link.receive(SET), Apply) == [Apply([[b"SET", b"k", b"v"]], [])]
    link.receive(SET)
    assert not link.replication.backlog.covers(101)
    assert link.replication.backlog.since(101 + len(SET)) == SET


@pytest.mark.parametrize("cut", range(0, 2 * len(SET), 5))
def test_only_well_formed_bytes_are_passed_on_for_the_aof(cut) -> None:
    odd = b"SET k v\r\n" + SET[:-2] + b"??"
    data = SET + SET + encode_command([b"MULTI"]) + SET + encode_command([b"EXEC"]) + SET + odd
    link = Link().online()
    batches = only(link.receive(data[:cut]) + link.receive(data[cut:]), Apply)
    pairs = [pair for each in batches for pair in zip(each.commands, each.encoded, strict=True)]
    assert len(pairs) == 8
    assert all(encoded in (b"", encode_command(argv)) for argv, encoded in pairs)
    assert cut or pairs[0][1] == pairs[5][1] == SET
    assert link.replication.backlog.since(101) == data
