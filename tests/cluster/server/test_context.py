"""Tests how command handlers report key changes through their `ctx` argument, and how client pauses and data
loading change the server's state.
"""

from __future__ import annotations

import pytest

from starling.cluster.server.context import Context
from starling.cluster.server.library_context import LibraryContext
from tests.support.engine_harness import NOW_MS, EngineHarness
from tests.support.fast_path import takes_fast_path


@pytest.fixture
def context(harness: EngineHarness) -> Context:
    context = harness.client.session.context
    assert isinstance(context, Context)
    return context


PUBLIC_NAMES = ("changed", "database_replaced", "db", "now_ms", "propagate_instead", "select", "server")
"""The attributes of Context that docs/reference/extending.md promises."""


def test_the_names_offered_to_extensions_still_exist(context: Context) -> None:
    library_context = LibraryContext(context, lambda _database, _argv: None, lambda _key: None)
    for ctx in (context, library_context):
        assert [name for name in PUBLIC_NAMES if not hasattr(ctx, name)] == []
        assert hasattr(ctx.server, "random") and hasattr(ctx.server, "databases")
    assert all(hasattr(library_context, name) for name in ("around_command", "finish", "refusal"))


def test_changed_increments_dirty_and_breaks_watch(harness: EngineHarness, context: Context) -> None:
    harness.call("WATCH", "k")
    context.changed(b"other", b"set", 3)
    assert (harness.server.dirty, harness.client.session.watch_broken) == (3, False)
    context.changed(b"k", b"set")
    assert (harness.server.dirty, harness.client.session.watch_broken) == (4, True)


def test_flushed_counts_every_key_and_breaks_watch(harness: EngineHarness, context: Context) -> None:
    context.flushed(context.db, 0)
    assert harness.server.dirty == 0
    harness.call("SET", "k", "v")
    harness.call("WATCH", "k")
    context.flushed(context.db, 5)
    assert (harness.server.dirty, harness.client.session.watch_broken) == (6, True)


def test_database_replaced_breaks_watch(harness: EngineHarness, context: Context) -> None:
    harness.call("SET", "k", "v")
    harness.call("WATCH", "k")
    context.database_replaced(context.db)
    assert (harness.server.dirty, harness.client.session.watch_broken) == (1, True)


def test_select_switches_the_database_and_rejects_a_bad_index(
    harness: EngineHarness, context: Context
) -> None:
    context.select(2)
    assert (context.db.index, harness.client.session.database) == (2, 2)
    with pytest.raises(IndexError):
        context.select(99)
    assert context.db.index == 2


def test_pauses_are_independent_and_expire(harness: EngineHarness) -> None:
    server = harness.server
    server.pause("client", NOW_MS + 100, everything=True)
    server.pause("failover", NOW_MS + 200, everything=False)
    assert (
        server.paused(writes=False),
        server.paused(writes=True),
        takes_fast_path(server, harness.client.session),
    ) == (
        True,
        True,
        False,
    )
    server.unpause("client")
    assert (server.paused(writes=False), server.paused(writes=True)) == (False, True)
    assert server.replication.offset_frozen
    harness.clock.now_ms += 200
    server.refresh()
    assert (server.paused(writes=True), takes_fast_path(server, harness.client.session)) == (False, True)


def test_expired_keys_are_not_deleted_while_writes_are_paused(harness: EngineHarness) -> None:
    server = harness.server
    server.pause("failover", NOW_MS + 100, everything=False)
    assert not server.databases[0].deletes_expired
    server.unpause("failover")
    assert server.databases[0].deletes_expired
