"""Tests for what each kind of command does on standalone-port of a healthy sharded cluster."""

import pytest

from tests.cluster.node.simulated import config_set, info_fields
from tests.cluster.node.standalone.routing.cluster import Routed, ask, scan

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def cluster():
    return Routed(7, replicas=1)


@pytest.fixture
def client(cluster):
    client = cluster.plain()
    assert client.call("FLUSHALL") == b"OK"
    yield client
    client.link.close()
    assert not any(host.node.errors.count for host in cluster.hosts)


@pytest.fixture
def splitting(client):
    assert client.call("CONFIG", "SET", "standalone-split-transactions", "yes") == b"OK"
    yield
    assert client.call("CONFIG", "SET", "standalone-split-transactions", "no") == b"OK"


def test_primaries_replicas_and_spares_serve_every_key(cluster, client):
    for count, host in enumerate(cluster.hosts, 1):
        client = cluster.plain(host)
        assert ask(client, *(f"INCR {key}" for key in cluster.shard_keys())) == [count] * 3
        info, hello = client.info(), client.call("HELLO", 3)
        assert (info["role"], info["cluster_enabled"], hello[b"role"]) == ("master", "0", b"master")
        assert ask(client, "HSET h f v", "HGETALL h", "MGET x y")[1:] == [{b"f": b"v"}, [None, None]]


def test_a_long_pipeline_keeps_its_order(client):
    lines = [f"INCRBY k{n} {n}" if n % 200 else "PING" for n in range(600)]
    assert ask(client, *lines) == [n if n % 200 else b"PONG" for n in range(600)]


@pytest.mark.usefixtures("splitting")
def test_commands_are_split_across_slots(client):
    assert ask(
        client,
        "MSET a 1 b 2 c 3 a 4 {a}x 5",
        "MGET a b no {a}x a c",
        "EXISTS a a b no",
        "TOUCH a b",
        "DEL a a b",
        "UNLINK a c",
    ) == [b"OK", [b"4", b"2", None, b"5", b"4", b"3"], 3, 2, 2, 1]
    assert client.call("MSET", "a", 1, "b") == b"ERR wrong number of arguments for 'mset' command"


@pytest.mark.parametrize("line", ["MSET {a}1 1 %s 2", "JSON.MSET {a}1 $ 1 %s $ 2"])
def test_a_write_of_several_values_needs_one_slot(client, line):
    """The first request in one slot lets the later ones bypass the engine."""
    before, stored, after = ask(client, line % "b", line % "{a}2", line % "b")
    assert before == after
    assert before.startswith(b"CROSSSLOT")
    assert b"standalone-split-transactions" in before
    assert stored == b"OK"
    assert ask(client, "MULTI", line % "b", "EXEC")[-1].startswith(b"CROSSSLOT")
    assert ask(client, "EXISTS {a}1 {a}2 b", "DEL {a}1 {a}2 b") == [2, 2]


@pytest.mark.usefixtures("splitting")
def test_an_error_says_whether_other_slots_were_written(cluster, client):
    own, full, _ = cluster.shard_keys()
    config_set(cluster.shards[1:2], "min-replicas-to-write", "2")
    also_full = cluster.key_on(cluster.shards[1], "other")
    errors = ask(client, f"MSET {full} 1 {also_full} 1", f"MSET {own} 1 {full} 1", "FLUSHALL")
    config_set(cluster.shards[1:2], "min-replicas-to-write", "0")
    assert [each.split()[0] for each in errors] == [b"NOREPLICAS", b"UNCERTAIN", b"UNCERTAIN"]
    assert [b"may have been applied" in each for each in errors] == [False, True, True]


@pytest.mark.usefixtures("splitting")
def test_listings_and_flushes_cover_all_shards(client):
    keys = sorted([b"k%d" % n for n in range(50)] + [b"{t}%d" % n for n in range(50)])
    client.call("MSET", *(arg for key in keys for arg in (key, 1)))
    assert sorted(scan(client)) == sorted(client.call("KEYS", "*")) == keys
    assert sorted(scan(client, "MATCH", "{t}*")) == keys[50:]
    assert client.call("RANDOMKEY") in keys
    replies = ask(client, "SCAN x", "FLUSHDB x", "DBSIZE", "FLUSHDB", "DBSIZE", "RANDOMKEY")
    assert replies == [b"ERR invalid cursor", b"ERR syntax error", 100, b"OK", 0, None]


@pytest.mark.parametrize(
    ("line", "text"),
    [
        ("MSETNX a 1 b 2", b"{hash tag}"),
        ("MONITOR", b"own port"),
        ("PSYNC ? -1", b"own port"),
        ("CLIENT TRACKING ON BCAST", b"cluster client"),
        ("SSUBSCRIBE c", b"Use SUBSCRIBE"),
        ("(route) multi", b"unknown command"),
        ("EVAL redis.call('SET','a',1) 0", b"declared keys"),
        ("EVAL redis.call('SET','b',1) 1 f", b"declared keys"),
        ("EVAL redis.call('KEYS','*') 1 a", b"declared keys"),
    ],
)
def test_a_refusal_names_the_remedy_and_changes_nothing(client, line, text):
    error, size = ask(client, line, "DBSIZE")
    assert text in error
    assert size == 0


def test_a_transaction_runs_whole_or_not_at_all(client):
    assert ask(client, "MULTI", "INCR a", "PING", "INCR {a}b", "EXEC")[-1] == [1, b"PONG", 1]
    assert ask(client, "MULTI", "INCR a", "INCR b", "EXEC")[-1].startswith(b"CROSSSLOT")
    assert ask(client, "MULTI", "INCR a", "FLUSHALL", "EXEC")[-1].startswith(b"EXECABORT")
    assert ask(client, "MULTI", "INCR a", "DISCARD", "MULTI", "EXEC", "GET a")[-2:] == [[], b"1"]


def test_watches_follow_the_session(client):
    transaction = "MULTI", "SET a 0", "EXEC"
    assert ask(client, "WATCH a", "INCR a", *transaction)[-1] is None
    assert ask(client, "WATCH a", *transaction)[-1] == [b"OK"]
    for end in (["UNWATCH"], ["RESET"], ["MULTI", "DISCARD"], ["MULTI", "GET b", "EXEC"]):
        assert ask(client, "WATCH a", "INCR a", *end, *transaction)[-1] == [b"OK"]
    assert ask(client, "WATCH a", "WATCH b")[-1].startswith(b"CROSSSLOT")


@pytest.mark.usefixtures("splitting")
def test_transactions_can_be_split(cluster):
    replies = ask(
        cluster.plain(cluster.hosts[4]), "MULTI", "MSET a 1 b 2", "PING", "INCR b", "MGET b a", "EXEC"
    )
    assert replies[-1] == [b"OK", b"PONG", 3, [b"3", b"1"]]


def test_scripts_and_functions_run_on_every_shard(cluster, client):
    sha = client.call("SCRIPT", "LOAD", "return redis.call('INCR', KEYS[1])")
    cluster.shards[1].call("SCRIPT", "FLUSH")
    assert [client.call("EVALSHA", sha, 1, key) for key in cluster.shard_keys()] == [1, 1, 1]
    client.call("SCRIPT", "FLUSH")
    assert client.call("EVALSHA", sha, 1, "a").startswith(b"NOSCRIPT")
    code = (
        "#!lua name=lib\nredis.register_function('f', function(keys) return redis.call('INCR', keys[1]) end)"
    )
    assert client.call("FUNCTION", "LOAD", code) == b"lib"
    assert [client.call("FCALL", "f", 1, key) for key in cluster.shard_keys()] == [2, 2, 2]


def test_a_script_that_returns_a_redirect_runs_once(client):
    script = "redis.call('INCR', KEYS[1]) return redis.error_reply('MOVED 1 a:1')"
    assert [client.call("EVAL", script, 1, "a"), client.call("GET", "a")] == [b"MOVED 1 a:1", b"1"]


def test_a_blocked_client_holds_its_later_requests_and_pops_nothing_after_leaving(cluster, client):
    gone, blocked = cluster.plain().send("BLPOP", "a", 0), cluster.plain()
    blocked.send_all(("BLPOP", "a", 0), ("INCR", "b"))
    cluster.run(50)
    gone.link.close()
    cluster.run(50)
    assert ask(client, "GET b", "RPUSH a 1 2") == [None, 2]
    assert [blocked.reply(), blocked.reply(), client.call("LLEN", "a")] == [[b"a", b"1"], 1, 1]


def test_subscribers_of_all_nodes_get_messages_and_are_counted(cluster, client):
    subscribers = [cluster.plain(host) for host in cluster.hosts]
    assert all(each.call("SUBSCRIBE", "c") == [b"subscribe", b"c", 1] for each in subscribers)
    assert ask(client, "PUBSUB NUMSUB c", "PUBSUB CHANNELS", "PUBLISH c m") == [[b"c", 7], [b"c"], 7]
    assert all(each.reply() == [b"message", b"c", b"m"] for each in subscribers)
    assert b"only (P|S)SUBSCRIBE" in subscribers[0].call("GET", "a")


def test_users_apply_on_every_shard_and_outlast_their_password(cluster, client):
    assert ask(client, "ACL SETUSER app on >old ~k* +@all -del") == [b"OK"]
    app, key = cluster.plain(), cluster.shard_keys()[1]
    assert ask(app, f"GET {key}", "AUTH app old", "ACL SETUSER app <old >new") == [None, b"OK", b"OK"]
    assert app.call("MGET", *cluster.shard_keys()) == [None] * 3
    assert app.call("MSET", key, 1, "other", 1).startswith(b"NOPERM")
    assert b"no permissions to run the 'del' command" in app.call(
        "EVAL", "redis.call('DEL', KEYS[1])", 1, key
    )
    assert ask(client, "DBSIZE", "ACL DELUSER app") == [0, 1]
    cluster.until(lambda: app.is_closed, 1000)


def test_suppressed_replies_and_protocol_errors_keep_their_place(client):
    lines = "CLIENT REPLY SKIP", "INCR a", "INCR a", "CLIENT REPLY OFF", "INCR a", "CLIENT REPLY ON", "INCR a"
    client.link.write("\r\n".join((*lines, "*x", "")).encode())
    assert list(iter(client.reply, None)) == [2, b"OK", 4, b"ERR Protocol error: invalid multibulk length"]


@pytest.mark.usefixtures("splitting")
def test_wait_covers_the_shards_that_were_written(client):
    assert ask(client, "MSET a 1 b 2 c 3", "WAIT 1 0", "WAIT 2 10", "WAITAOF 1 1 0") == [b"OK", 1, 1, [1, 1]]


def test_each_node_shows_the_real_client_once(cluster, client):
    config_set(cluster.shards, "slowlog-log-slower-than", "0")
    ask(client, "CLIENT SETNAME web", *(f"STRLEN {key}" for key in cluster.shard_keys()))
    for host in cluster.shards:
        (line,) = [each for each in host.call("CLIENT", "LIST").splitlines() if b" name=web " in each]
        assert b" addr=%b " % client.address in line
        assert info_fields(host.call("INFO", "commandstats"))["cmdstat_strlen"].startswith("calls=1,")
    logged = [each[4:] for each in client.call("SLOWLOG", "GET", -1) if each[3][0] == b"STRLEN"]
    assert logged == [[client.address, b"web"]] * 3


def test_numpat_counts_a_pattern_once():
    cluster = Routed()
    for host in cluster.hosts:
        cluster.plain(host).call("PSUBSCRIBE", "common*", host.host)
    assert cluster.plain().call("PUBSUB", "NUMPAT") == 4
    assert cluster.plain().call("EVAL", "return redis.call('PUBSUB', 'NUMPAT')", 0) == 2


def test_resetstat_covers_the_primary_that_info_describes(cluster):
    for host in cluster.hosts:
        client = cluster.plain(host)
        ask(client, "MGET {a}none {b}none {c}none", "CONFIG RESETSTAT")
        assert client.info()["keyspace_misses"] == "0"


def test_a_scan_cursor_survives_parsing_as_a_javascript_number():
    client, keys = Routed().plain(), {b"{t}%d" % number for number in range(9000)}
    client.call("MSET", *(arg for key in sorted(keys) for arg in (key, 1)))
    cursor, found = None, set()
    while cursor != b"0":
        cursor, batch = client.call("SCAN", cursor or 0, "COUNT", 100)
        assert int(cursor) < 2**53
        found.update(batch)
    assert found == keys


@pytest.mark.parametrize("lines", [["SELECT 16"], ["MULTI", "SELECT 16", "DEL job", "EXEC"]])
def test_nothing_runs_in_database_0_after_a_refused_select(client, lines):
    replies = ask(client, "SET job 1", *lines, "FLUSHDB", "SET job 2", "SELECT 0", "GET job")
    assert [each[:5] for each in replies[-4:]] == [b"NODB ", b"NODB ", b"OK", b"1"]


def test_a_transaction_that_selects_database_0_restores_it_only_if_it_runs(client):
    assert ask(client, "SELECT 16", "MULTI", "SELECT 0", "DISCARD", "GET job")[-1].startswith(b"NODB ")
    replies = ask(client, "MULTI", "SELECT 0", "SET job 1", "EXEC", "GET job")
    assert replies[-2:] == [[b"OK", b"OK"], b"1"]
