from __future__ import annotations

from starling.protocol.resp.types import LATER, OK, ErrorReply
from tests.cluster.commands.preparing import prepared
from tests.support.engine_harness import Client, EngineHarness
from tests.support.local import Local


def test_groups_and_consumers_can_be_created_and_deleted(local: Local) -> None:
    assert local.call("XGROUP", "CREATE", "s", "g", "$", "MKSTREAM") == OK
    assert local.call("XGROUP", "CREATECONSUMER", "s", "g", "ann") == 1
    assert local.call("XGROUP", "CREATECONSUMER", "s", "g", "ann") == 0
    assert local.call("XGROUP", "SETID", "s", "g", "5-1", "ENTRIESREAD", 3) == OK
    assert local.call("XGROUP", "DELCONSUMER", "s", "g", "ann") == 0
    assert local.call("XGROUP", "DESTROY", "s", "g") == 1
    assert local.call("XGROUP", "DESTROY", "s", "g") == 0
    assert [event for _, event, _ in local.events] == [
        b"xgroup-create",
        b"xgroup-createconsumer",
        b"xgroup-setid",
        b"xgroup-delconsumer",
        b"xgroup-destroy",
    ]
    assert len(local.written) == 5


def test_an_empty_stream_is_not_deleted(local: Local) -> None:
    local.call("XADD", "s", "1-1", "f", "v")
    local.call("XDEL", "s", "1-1")
    assert local.call("EXISTS", "s") == 1


def test_xack_is_propagated_without_a_keyspace_event() -> None:
    local = prepared("XADD s 1-1 f v", "XGROUP CREATE s g 0", "XREADGROUP GROUP g ann STREAMS s >")
    assert local.call("XACK", "s", "g", "1-1", "1-1", "9-9") == 1
    assert local.call("XACK", "s", "g", "1-1") == 0
    assert local.call("XACK", "s", "none", "x") == 0
    assert local.events == []
    assert local.written == [[b"XACK", b"s", b"g", b"1-1", b"1-1", b"9-9"]]


def test_group_changes_do_not_abort_a_watching_transaction(harness: EngineHarness) -> None:
    other = Client(harness)
    harness.call("XADD", "s", "1-1", "f", "v")
    harness.call("WATCH", "s")
    other.call("XGROUP", "CREATE", "s", "g", 0)
    harness.call("MULTI")
    harness.call("PING")
    assert isinstance(harness.call("EXEC"), list)


def test_destroying_a_group_unblocks_its_clients_with_an_error(harness: EngineHarness) -> None:
    waiting = Client(harness)
    harness.call("XGROUP", "CREATE", "s", "g", "$", "MKSTREAM")
    assert waiting.call("XREADGROUP", "GROUP", "g", "ann", "BLOCK", 0, "STREAMS", "s", ">") is LATER
    harness.call("XGROUP", "CREATE", "s", "h", "$")
    assert waiting.got == []
    harness.call("XGROUP", "DESTROY", "s", "g")
    [reply] = waiting.got
    assert isinstance(reply, ErrorReply) and reply.startswith(b"NOGROUP No such key 's' or consumer group")


def test_help_names_every_subcommand() -> None:
    reply = Local().call("XGROUP", "HELP")
    assert isinstance(reply, list)
    text = b" ".join(line for line in reply if isinstance(line, bytes))
    for name in (b"CREATE", b"SETID", b"DESTROY", b"CREATECONSUMER", b"DELCONSUMER", b"HELP"):
        assert name in text


def test_entriesread_is_capped_at_the_entries_added_on_replicas_too(local: Local) -> None:
    local.call("XADD", "s", "1-0", "f", "v")
    for subcommand in ("CREATE", "SETID"):
        assert local.call("XGROUP", subcommand, "s", "g", "$", "ENTRIESREAD", 100) == OK
        (group,) = local.call("XINFO", "GROUPS", "s")
        assert (group[b"entries-read"], group[b"lag"]) == (1, 0)
        assert b" ".join(local.written[-1]) == b"XGROUP %b s g $ ENTRIESREAD 1" % subcommand.encode()
