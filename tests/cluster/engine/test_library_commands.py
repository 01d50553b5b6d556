"""Tests that the writes of custom Python commands (`load-library`) reach a replica that does not have those
commands.
"""

from __future__ import annotations

import pytest

from starling.cluster.commands.blocking import wait_for
from starling.cluster.spec.command import COMMANDS
from starling.cluster.store.key_entry import value_in
from starling.cluster.store.values.types import type_name
from starling.extending import OK, CommandError, Hash, List, Set, SortedSet, command, run
from starling.hot_path import IS_COMPILED
from starling.protocol.resp.types import NULL_ARRAY, ErrorReply, Push
from tests.cluster.engine.custom_command import LATER_MS, Pair, content
from tests.support.engine_harness import Client


def empty_and_refill(ctx):
    items = ctx.db.typed(b"l", List)
    while len(items):
        items.pop(True)
    items.push([b"new"], False)


def rename_then_change(ctx):
    fields = ctx.db.get(b"h")
    ctx.db.put(b"renamed", fields)
    ctx.db.delete(b"h")
    fields.set(b"after", b"1")


def mix_with_run(ctx):
    items = ctx.db.typed(b"l", List)
    ctx.db.put(b"n", b"10")

    def body(redis):
        redis.call("INCR", "n")
        items.push([b"direct"], False)
        redis.call("RPUSH", "l", "called")

    run(ctx, body)
    items.push([ctx.db.get(b"n")], False)


def write_then_raise(error):
    def body(ctx):
        ctx.db.typed(b"h", Hash).set(b"f", b"v")
        ctx.changed(b"h", b"hset")
        ctx.db.put(b"new", b"v")
        raise error

    return body


WRITES = {
    "put": lambda ctx: ctx.db.put(b"new", b"v", LATER_MS),
    "put random": lambda ctx: ctx.db.put(b"s", ctx.server.random.randbytes(8)),
    "put collection": lambda ctx: ctx.db.put(b"s", Set.from_items([b"a"])),
    "replace_value": lambda ctx: ctx.db.replace_value(b"l", b"v"),
    "delete": lambda ctx: ctx.db.delete(b"h"),
    "remove": lambda ctx: (ctx.db.put(b"new", b"v"), ctx.remove(b"h")),
    "clear": lambda ctx: ctx.db.clear(),
    "expire": lambda ctx: ctx.db.set_expire(b"h", LATER_MS),
    "persist": lambda ctx: ctx.db.set_expire(b"l", 0),
    "entry expiry": lambda ctx: setattr(ctx.db.entry(b"z"), "expire_ms", LATER_MS),
    "entry value": lambda ctx: setattr(ctx.db.peek(b"z"), "value", b"v"),
    "through entry": lambda ctx: ctx.db.lookup_for_write(b"h").value.set(b"f", b"v"),
    "bytearray": lambda ctx: ctx.db.string(b"s").extend(b"!"),
    "hash set": lambda ctx: ctx.db.typed(b"h", Hash).set(b"1", b"v"),
    "hash delete": lambda ctx: ctx.db.get(b"h").delete(b"1"),
    "new hash": lambda ctx: ctx.db.typed_or_new(b"new", Hash).set(b"f", b"v"),
    "set add": lambda ctx: ctx.db.get(b"set").add(b"1000"),
    "set remove": lambda ctx: ctx.db.get(b"set").remove(b"1"),
    "set pop": lambda ctx: ctx.db.get(b"set").pop_random(ctx.server.random),
    "zset set": lambda ctx: ctx.db.typed_for_write(b"z", SortedSet).set(b"1", 0.1 + 0.2),
    "zset remove": lambda ctx: ctx.db.get(b"z").remove(b"1"),
    "list push": lambda ctx: ctx.db.get(b"l").push([b"a", b"b"], left=True),
    "list replace": lambda ctx: ctx.db.get(b"l").replace(-2, b"v"),
    "list emptied": lambda ctx: ctx.db.get(b"l").keep(0, 0),
    "list refilled": empty_and_refill,
    "stream append": lambda ctx: ctx.db.get(b"x").append(1000 << 64, (b"f", b"v"), ctx.server.options),
    "stream delete": lambda ctx: ctx.db.get(b"x").delete([1 << 64]),
    "rename": rename_then_change,
    "select": lambda ctx: (ctx.select(1), ctx.db.put(b"new", b"v"), ctx.select(0)),
    "changed": lambda ctx: (ctx.db.get(b"l").push([b"once"], False), ctx.changed(b"l", b"rpush")),
    "run": mix_with_run,
    "error reply": write_then_raise(CommandError("ERR too late")),
    "exception": write_then_raise(ZeroDivisionError()),
}


@pytest.mark.parametrize("size", [3, 140])
@pytest.mark.parametrize("flags", ["WRITE", ""])
@pytest.mark.parametrize("name", WRITES)
@pytest.mark.no_shadow("has its own replica, and much data")
@pytest.mark.slow
def test_writes_reach_a_replica_without_the_library(name, flags, size):
    pair = Pair(WRITES[name], flags, size)
    before = content(pair.primary)
    reply = pair.call("CUSTOM", "k")
    assert reply == OK or name in ("error reply", "exception")
    assert content(pair.primary) != before
    assert pair.primary.client.session.write_offset == pair.primary.replication.offset
    pair.replicate()
    pair.call("SET", "next", 1)
    assert pair.replicate()[-1] == [b"SET", b"next", b"1"]


@pytest.mark.parametrize("name", WRITES)
@pytest.mark.no_shadow("has its own replica, and much data")
@pytest.mark.slow
def test_a_refused_write_without_the_write_flag_changes_nothing(name):
    for size in (3, 140):
        pair = Pair(WRITES[name], "READONLY", size)
        before = content(pair.primary)
        pair.call("CLIENT", "PAUSE", 1000, "WRITE")
        # After ctx.changed(), the node cannot promise that nothing has changed.
        may_report = name in ("changed", "error reply", "exception")
        code, text = pair.call("CUSTOM", "k").split(b" ", 1)
        assert text.startswith(b"Writes are paused")
        assert code == b"TRYAGAIN" or (may_report and code == b"UNCERTAIN")
        assert content(pair.primary) == before
        assert pair.replicate() == []


def test_replicas_and_read_only_scripts_refuse_undeclared_writes():
    pair = Pair(WRITES["hash set"], "READONLY")
    assert b"read-only scripts" in pair.call("EVAL_RO", "return redis.call('custom', 'k')", 0)
    pair.primary.replication.primary = ("primary", 6379)
    assert pair.call("CUSTOM", "k").startswith(b"READONLY")
    assert pair.call("HGET", "h", 1) == b"1"


def test_run_without_the_write_flag_respects_a_write_pause():
    pair = Pair(lambda ctx: run(ctx, lambda redis: redis.call("SET", "k", 1)), "")
    pair.call("CLIENT", "PAUSE", 1000, "WRITE")
    pair.call("CUSTOM", "k")
    assert pair.replicate() == []


@pytest.mark.parametrize("name", ["put", "run", "exception"])
def test_inside_multi_and_scripts_the_effects_are_in_order_in_one_transaction(name):
    pair = Pair(WRITES[name])
    for request in (["MULTI"], ["SET", "new", 1], ["CUSTOM", "k"], ["APPEND", "new", 2], ["EXEC"]):
        pair.call(*request)
    assert [argv[0] for argv in pair.replicate()].count(b"MULTI") == 1
    script = "redis.call('del', 'new') redis.pcall('custom', 'k') return redis.call('rpush', 'last', 1)"
    assert pair.call("EVAL", script, 0) == 1
    assert [argv[0] for argv in pair.replicate()].count(b"MULTI") == 1


def test_run_inside_a_script_keeps_the_acl_user():
    pair = Pair(lambda ctx: run(ctx, lambda redis: redis.call("DEL", "h")))
    pair.call("ACL", "SETUSER", "default", "-del")
    assert pair.call("EVAL", "redis.call('custom', 'k') return redis.call('exists', 'h')", 0) == 1


@pytest.mark.parametrize("size", [3, 140])
def test_reads_propagate_nothing(size):
    def body(ctx):
        assert isinstance(ctx.db.get(b"h"), Hash)
        assert b"1" in ctx.db.get(b"set")
        assert len(ctx.db.get(b"z").slice(0, size)) == ctx.db.get(b"x").length == size
        assert not ctx.db.get(b"h").delete(b"missing")
        assert not ctx.db.delete(b"missing")
        ctx.db.typed_or_new(b"unused", List)

    pair = Pair(body, size=size)
    pair.call("WATCH", "h", "set", "z", "x", "missing", "unused")
    assert pair.call("CUSTOM", "k") == OK
    assert pair.replicate() == []
    pair.call("MULTI")
    assert pair.call("EXEC") == []


def test_an_expired_key_is_deleted_once():
    pair = Pair(lambda ctx: ctx.db.get(b"l"), "READONLY")
    pair.primary.clock.now_ms = LATER_MS + 1
    pair.call("CUSTOM", "k")
    assert pair.replicate() == [[b"DEL", b"l"]]


def test_a_change_to_a_large_collection_propagates_only_that_change():
    pair = Pair(WRITES["hash set"], size=140)
    pair.call("CUSTOM", "k")
    assert pair.replicate() == [[b"HSET", b"h", b"1", b"v"]]


def test_built_in_handlers_can_be_reused():
    def body(ctx):
        for name, *arguments in ([b"incr", b"n"], [b"hset", b"h", b"f", b"v"], [b"rename", b"l", b"moved"]):
            COMMANDS[name].handler(ctx, *arguments)

    pair = Pair(body)
    assert pair.call("CUSTOM", "k") == OK
    pair.replicate()
    assert pair.replica.call("EXISTS", "n", "moved") == 2


@pytest.mark.skipif(IS_COMPILED, reason="compiled functions do not accept a key entry's recording proxy")
def test_writes_to_a_large_value_taken_from_its_entry_are_recorded():
    pair = Pair(lambda ctx: value_in(ctx.db.lookup_for_write(b"h")).set(b"f", b"v"), size=140)
    assert pair.call("CUSTOM", "k") == OK
    assert pair.replicate()


def test_two_keys_never_share_a_value():
    pair = Pair(lambda ctx: ctx.db.put(b"copy", ctx.db.get(b"s")))
    pair.call("CUSTOM", "k")
    pair.call("APPEND", "copy", "!")
    pair.replicate()


@pytest.mark.parametrize("size", [3, 140])
def test_storing_a_collection_under_another_key_keeps_the_original(size):
    def body(ctx):
        for key in (b"h", b"l", b"set", b"z"):
            value = ctx.db.get(key)
            ctx.db.put(key, value, ctx.db.peek(key).expire_ms)
            ctx.db.put(b"copy", value)
            ctx.select(1)
            ctx.db.put(key, value)
            ctx.select(0)

    pair = Pair(body, size=size)
    before = content(pair.primary)
    assert pair.call("CUSTOM", "k") == OK
    copies = {(1, key): (0, before[0, key][1]) for key in (b"h", b"l", b"set", b"z")}
    assert content(pair.primary) == {**before, **copies, (0, b"copy"): before[0, b"z"]}
    pair.replicate()


@pytest.mark.parametrize("size", [3, 140])
def test_two_collections_can_be_swapped(size):
    def body(ctx):
        fields, items = ctx.db.get(b"h"), ctx.db.get(b"l")
        ctx.db.put(b"h", items, LATER_MS)
        ctx.db.put(b"l", fields)

    pair = Pair(body, size=size)
    before = content(pair.primary)
    assert pair.call("CUSTOM", "k") == OK
    assert content(pair.primary) == {**before, (0, b"h"): before[0, b"l"], (0, b"l"): before[0, b"h"]}
    pair.replicate()


@pytest.mark.parametrize("size", [3, 140])
def test_an_overwritten_collection_stays_readable(size):
    def body(ctx):
        items, members = ctx.db.get(b"l"), Set()
        ctx.db.replace_value(b"l", members)
        for item in items:
            members.add(item)

    pair = Pair(body, size=size)
    assert pair.call("CUSTOM", "k") == OK
    assert (pair.call("SCARD", "l"), pair.call("PEXPIRETIME", "l")) == (size, LATER_MS)
    pair.replicate()


@pytest.mark.parametrize("arguments", [(b"k", "text"), ("k", b"v"), (b"k", 1), (b"k", b"v", 1.5)])
def test_invalid_keys_values_and_expiries_are_rejected(arguments):
    pair = Pair(lambda ctx: ctx.db.put(*arguments))
    assert type(pair.call("CUSTOM", "k")) is ErrorReply
    assert pair.replicate() == []


def test_watchers_caches_and_blocked_clients_see_the_write():
    pair = Pair(lambda ctx: ctx.db.typed_or_new(b"k", List).push([b"job"], False))
    watcher, blocked = Client(pair.primary), Client(pair.primary)
    for request in (["HELLO", 3], ["CLIENT", "TRACKING", "ON"], ["LLEN", "k"], ["WATCH", "k"], ["MULTI"]):
        watcher.call(*request)
    blocked.call("BLPOP", "k", 0)
    pair.call("CUSTOM", "k")
    assert blocked.got == [[b"k", b"job"]]
    assert watcher.got == [Push([b"invalidate", [b"k"]])]
    assert watcher.call("EXEC") is NULL_ARRAY
    pair.replicate()


@pytest.mark.parametrize(("name", "event"), [("changed", b"rpush"), ("persist", b"persist")])
def test_a_write_publishes_exactly_one_keyspace_event(name, event):
    pair = Pair(WRITES[name])
    pair.call("CONFIG", "SET", "notify-keyspace-events", "KA")
    listener = Client(pair.primary)
    listener.raw("SUBSCRIBE", "__keyspace@0__:l")
    pair.call("CUSTOM", "k")
    assert listener.raw("PING").count(b"__keyspace@0__:l\r\n$%d\r\n%b" % (len(event), event)) == 1


def test_a_blocked_command_propagates_its_effects_when_it_is_served():
    @command("BTAKE", "key", group="list", since="1.0.0", flags="WRITE BLOCKING", keys="RW UPDATE")
    def take(ctx, key):
        return wait_for(ctx, [key], lambda key: ctx.db.get(key).pop(True), kind=List, deadline_ms=0)

    try:
        pair = Pair(lambda ctx: None)
    finally:
        del COMMANDS[b"btake"]
    blocked = Client(pair.primary)
    blocked.call("BTAKE", "q")
    pair.call("RPUSH", "q", "first", "second")
    assert blocked.got == [b"first"]
    assert b"BTAKE" not in [argv[0] for argv in pair.replicate()]


def flush_all(ctx):
    for database in ctx.server.databases:
        count = len(database)
        database.detach_all()
        ctx.flushed(database, count)


def swap_two(ctx):
    one, other = ctx.server.databases[:2]
    ctx.db.typed_for_write(b"l", List).push([b"pushed"], True)
    one.swap(other)
    ctx.database_replaced(one)
    ctx.database_replaced(other)


@pytest.mark.parametrize("size", [3, 200])
@pytest.mark.parametrize("body", [flush_all, swap_two])
def test_whole_databases_that_are_changed_through_the_server_are_replicated(body, size):
    pair = Pair(body, size=size)
    assert pair.call("CUSTOM", "s") == OK
    pair.replicate()
    assert not pair.replica.server.databases[0]


def test_changes_that_a_handler_reports_replicate_and_notify():
    def body(ctx):
        ctx.prefetch_keys([[b"GET", b"s"]])
        ctx.propagate_instead([])
        one, other = ctx.server.databases[:2]
        one.swap(other)
        ctx.database_replaced(one)
        ctx.database_replaced(other)
        ctx.metadata_changed(b"x", b"xgroup-create")

    pair = Pair(body)
    pair.call("CONFIG", "SET", "notify-keyspace-events", "Et")
    listener = Client(pair.primary)
    listener.raw("SUBSCRIBE", "__keyevent@0__:xgroup-create")
    assert pair.call("CUSTOM", "s") == OK
    assert b"xgroup-create" in listener.raw("PING")
    pair.replicate()
    assert not pair.replica.server.databases[0]


def test_a_large_collection_has_its_type_name():
    names = []
    pair = Pair(lambda ctx: names.append(type_name(ctx.db.get(b"l"))), size=200)
    pair.call("CUSTOM", "s")
    assert names == [b"list"]


@pytest.mark.parametrize("size", [3, 140])
@pytest.mark.parametrize("request_", ["APPEND s !", "XADD x 999-0 f v"])
def test_a_nested_command_changes_only_one_of_two_keys_that_got_the_same_value(request_, size):
    def body(ctx):
        ctx.db.put(b"copy", ctx.db.get(request_.split()[1].encode()))
        run(ctx, lambda redis: redis.call(*request_.split()))

    pair = Pair(body, size=size)
    before = content(pair.primary)[0, request_.split()[1].encode()]
    assert pair.call("CUSTOM", "k") == OK
    assert content(pair.primary)[0, b"copy"] == before
    pair.replicate()


@pytest.mark.parametrize("request_", ["APPEND s !", "XADD x 999-0 f v", "JSON.NUMINCRBY j $ 1"])
def test_a_value_is_not_shared_with_the_key_to_which_a_nested_command_moved_it(request_):
    key = request_.split()[1].encode()

    def body(ctx):
        value = ctx.db.get(key)
        run(ctx, lambda redis: redis.call("RENAME", key, "old"))
        ctx.db.put(key, value)

    pair = Pair(body)
    pair.call("JSON.SET", "j", "$", "1")
    before = pair.call("DUMP", key)
    assert pair.call("CUSTOM", "k") == OK
    pair.call(*request_.split())
    assert pair.call("DUMP", "old") == before != pair.call("DUMP", key)


def test_a_stored_string_can_still_be_edited_after_a_nested_command():
    def body(ctx):
        ctx.db.put(b"s", value := bytearray(b"a"))
        run(ctx, lambda redis: redis.call("EXPIRE", "s", 100))
        value += b"b"

    pair = Pair(body)
    pair.call("CUSTOM", "k")
    assert pair.call("GET", "s") == b"ab"
    pair.replicate()
