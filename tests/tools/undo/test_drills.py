"""The procedures of `starling undo`, with clients that keep writing. STARLING_UNDO_SEEDS adds seeds."""

import json
import os
import re
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from itertools import count
from random import Random
from threading import Event

import pytest
import redis

from starling.testing import Cluster
from starling.tools.lib.archives.catalog import now_ms
from starling.tools.lib.errors import AdminError
from starling.tools.undo import rounds
from starling.tools.undo.following import Follower
from starling.tools.undo.live import LiveKeys
from starling.tools.undo.store import KeyStore
from tests.support.waiting import until

pytestmark = pytest.mark.e2e

SEEDS = range(int(os.environ.get("STARLING_UNDO_SEEDS", "1")))
PURCHASE = "redis.call('DECRBY', KEYS[1], ARGV[1]) return redis.call('RPUSH', KEYS[2], ARGV[1])"


@contextmanager
def repeating(*steps):
    """Calls each step again and again, in a thread of its own. Yields a function that awaits more calls."""
    is_over, calls = Event(), Counter()

    def repeat(step):
        while not is_over.is_set():
            step()
            calls[step] += 1

    def go_on(more=50):
        before = calls.copy()
        until(
            "more writes",
            lambda: all(calls[each] > before[each] + more or job.done() for each, job in jobs.items()),
            120,
        )

    with ThreadPoolExecutor(len(steps)) as pool:
        jobs = {each: pool.submit(repeat, each) for each in steps}
        try:
            go_on()
            yield go_on
        finally:
            is_over.set()
        for job in jobs.values():
            job.result()


def conflicts_in(path):
    return dict(re.findall(r'conflict 0 "(.*?)"  # (.*)', path.read_text() if path.exists() else ""))


@pytest.fixture
def cluster(archived):
    with Cluster(primaries=2, replicas=0, write_acks=0, node_timeout_ms=30_000) as source:
        yield archived(source)


@pytest.mark.parametrize("by_times", [False, True], ids=["as the last one", "by its times"])
def test_a_flush_is_undone_by_its_position(cluster, by_times):
    client, numbers = cluster.client, count()
    cluster.mark()

    def write():
        number = next(numbers)
        client.set(f"order:{number}", number)
        client.incr("orders")
        client.rpush("log", number)

    with repeating(write) as go_on:
        for node in cluster.source.nodes:
            # The writes of one batch share their time with the flush.
            tag = next(it for it in count() if cluster.source.primary_of(f"{{{it}}}") is node)
            with redis.Redis("127.0.0.1", node.port) as direct:
                pipeline = direct.pipeline(transaction=False)
                pipeline.set(f"{{{tag}}}before", 1).flushall().set(f"{{{tag}}}after", 1).execute()
        go_on()
        first, last = (each["time"] for each in cluster.log("--command", "FLUSHALL"))
        output = cluster.undo(first, last) if by_times else cluster.run("--last-flush")
        go_on()
    total = next(numbers)
    assert "conflict" not in output
    assert len(client.keys("*before", target_nodes="all") + client.keys("*after", target_nodes="all")) == 4
    assert client.mget_nonatomic([f"order:{each}" for each in range(total)]) == [
        b"%d" % it for it in range(total)
    ]
    assert int(client.get("orders")) == total
    assert client.lrange("log", 0, -1) == [b"%d" % each for each in range(total)]


def test_a_move_and_a_transfer_are_undone_whole(server, tmp_path):
    client = server.client
    client.rpush("todo", "job")
    client.mset({"a": 60, "b": 41, "c": 60, "d": 41})
    start = server.mark()
    client.lmove("todo", "doing")
    for source, target in ("ab", "cd"):
        client.pipeline().decrby(source, 40).incrby(target, 40).execute()
    end = server.mark()
    client.rpush("todo", "later")
    client.set("b", int(client.get("b")))
    server.undo(start, end, "--match", "[abc]", "--match", "*do*", "--list", path := tmp_path / "list")
    assert client.lrange("todo", 0, -1) == [b"job", b"later"] and not client.exists("doing")
    assert client.mget(*"abcd") == [b"20", b"81", b"20", b"81"]
    reasons, dependent = conflicts_in(path), server.log("--command", "SET", "--match", "b")[-1]["id"]
    assert reasons["a"] == f'it must be undone together with "b", where {reasons["b"]}'
    assert reasons["b"] == f"later writes depend on a bad one: {dependent} (SET)"
    assert reasons["c"].endswith(reasons["d"]) and reasons["d"].startswith('--match leaves out "d"')


def test_the_wallets_of_a_bad_deploy_are_right_again(cluster, starling):
    client, random, spent = cluster.client, Random(1), Counter()
    wallets = [f"wallet:{{{each}}}" for each in range(600)]
    client.mset_nonatomic(dict.fromkeys(wallets, 1000))
    start = cluster.mark()

    def purchase():
        wallet, price = random.choice(wallets), random.randrange(1, 9)
        client.eval(PURCHASE, 2, wallet, wallet.replace("wallet", "orders"), price)
        spent[wallet] += price

    with repeating(purchase) as go_on:
        for wallet in wallets[:500]:
            client.set(wallet, 0)
        go_on(200)
        cluster.mark()
        summary = starling("archive", "log", cluster.running.place, "--summary", "--from", start).out
        assert re.search(r' 500 .* SET "wallet:\*"', summary)
        output = cluster.run("--command", "SET", "--match", "wallet:*", "--from", start)
        go_on()
    assert "conflict" not in output
    assert [*map(int, client.mget_nonatomic(wallets))] == [1000 - spent[each] for each in wallets]
    for wallet in wallets:
        assert sum(map(int, client.lrange(wallet.replace("wallet", "orders"), 0, -1))) == spent[wallet]


def test_only_the_affected_keys_and_their_sources_are_replayed(archived, monkeypatch):
    with Cluster(primaries=2, replicas=0, write_acks=0, node_timeout_ms=30_000) as source:
        source.client().mset_nonatomic({"{a}old": 5} | {f"other:{each}": 1 for each in range(500)})
        cluster, client, replayed = archived(source), source.client(), set()
        cluster.mark()
        client.rename("{a}old", "{a}new")
        client.mset_nonatomic({f"other:{each}": 2 for each in range(500)})
        cluster.mark()
        client.delete("{a}new")
        client.mset_nonatomic({f"other:{each}": 3 for each in range(500)})
        close = KeyStore.close
        monkeypatch.setattr(
            KeyStore, "close", lambda it: (replayed.update(row.key for row in it.all()), close(it))
        )
        cluster.run("--command", "DEL")
        assert client.get("{a}new") == b"5" and replayed == {b"{a}old", b"{a}new"}


def test_a_key_is_followed_through_a_rename_just_before_the_period(server):
    client = server.client
    client.mset({"old": 5})
    server.mark()
    client.rename("old", "new")
    renamed_ms = now_ms()
    until("a later millisecond", lambda: now_ms() > renamed_ms + 25, pause_s=0.005)
    client.delete("new")
    (deletion,) = server.log("--command", "DEL")
    server.run("--id", deletion["id"])
    assert client.get("new") == b"5"


def test_overwrite_discards_a_dependent_transaction_whole(server):
    client = server.client
    client.mset({"a": 60, "b": 41})
    server.mark()
    client.incrby("a", 1000)
    server.mark()
    client.pipeline().set("a", 560).set("b", 541).execute()
    assert "discards 1 later write" in server.run("--command", "INCRBY", "--match", "[ab]", "--overwrite")
    assert client.mget("a", "b") == [b"60", b"41"]


def test_equal_writes_are_undone_one_run_after_the_other(server):
    client = server.client
    client.mset({"a": 100, "b": 0, "c": 0})
    server.mark()
    for target in "bc":
        later = server.mark()
        client.pipeline().decrby("a", 40).incrby(target, 40).execute()
    first, second = (each["id"] for each in server.log("--command", "DECRBY"))
    server.run("--id", first)
    assert f"an earlier undo has taken back {first}" in server.run("--id", second)
    assert client.mget(*"abc") == [b"60", b"0", b"40"]
    server.run("--id", first, "--command", "INCRBY", "--match", "[abc]", "--from", later)
    assert client.mget(*"abc") == [b"100", b"0", b"0"]


def transfer(source, target):
    return f"MULTI; DECRBY {source} 40; INCRBY {target} 40; EXEC"


@pytest.mark.ci_cases(6)
@pytest.mark.parametrize(
    ("writes", "runs"),
    [
        ([transfer("a", "b"), "SET b 0"], ["1", "0 --merge"]),
        ([transfer("a", "b"), "SET b 0"], ["0 --merge", "1"]),
        ([transfer("a", "b"), "DEL b"], ["0 --merge", "1"]),
        ([transfer("a", "b"), transfer("b", "c"), transfer("c", "d")], ["0 1 2", "1"]),
        (["INCRBY a 40", transfer("a", "c"), "INCRBY a 1"], ["0 2", "0 1"]),
        (["INCRBY a 1000", "FLUSHALL"], ["1", "0 --merge"]),
    ],
)
def test_a_run_leaves_the_keys_of_an_undo_of_other_writes(server, writes, runs):
    """A run has the numbers of its bad writes, and its flags."""
    client = server.client
    client.mset(dict.fromkeys("abcd", 100))
    start = server.mark()
    for each in "; ".join(writes).split("; "):
        client.execute_command(*each.split())
    ids = [*{each["id"]: 0 for each in server.log("--from", start, "--match", "?")}]
    first, second = ([f"--id={ids[int(it)]}" if it.isdigit() else it for it in each.split()] for each in runs)
    server.run(*first)
    before = client.mget(*"abcd")
    assert "an earlier undo has taken back" in server.run(*second)
    assert client.mget(*"abcd") == before


def test_overwriting_after_one_flush_keeps_what_the_undo_of_another_has_restored(server):
    client = server.client
    client.mset({"k": 9, "j": 1})
    server.mark()
    client.flushall()
    client.set("j", 2)
    server.run("--last-flush")
    client.incr("k")
    server.mark()
    client.flushall()
    server.run("--last-flush")
    server.run("--id", server.log("--command", "FLUSHALL")[0]["id"], "--overwrite")
    assert client.get("k") == b"10"


def test_overwriting_an_earlier_write_does_not_reverse_the_undo_of_a_flush(server):
    client = server.client
    client.mset({"x": 100, "y": 100})
    server.mark()
    client.set("x", 95)
    client.pipeline().decr("x").incr("y").execute()
    client.flushall()
    client.incr("y")
    server.run("--last-flush")
    server.run("--command", "SET", "--match", "[xy]", "--overwrite")
    assert client.mget("x", "y") == [b"94", b"102"]


def test_a_job_of_a_new_queue_may_reach_a_flushed_one_during_the_undo(server, monkeypatch):
    client = server.client
    client.rpush("doing", "old")
    server.mark()
    client.flushall()
    server.mark()
    client.rpush("todo", "new")
    server.mark()
    monkeypatch.setattr(
        "starling.tools.undo.subcommands.confirm", lambda *_, **__: client.lmove("todo", "doing")
    )
    assert "conflict" not in server.run("--last-flush")
    assert client.lrange("doing", 0, -1) == [b"old", b"new"]


def test_a_key_is_followed_into_another_database(server):
    server.client.set("m", "good")
    server.mark()
    server.client.append("m", "bad")
    server.mark()
    server.mark()
    server.client.move("m", 1)
    server.run("--command", "APPEND")
    with redis.Redis(port=server.port, db=1) as other:
        assert other.get("m") == b"good"


def test_overwrite_loses_no_write_after_the_stream_has_broken(server, monkeypatch):
    client, added = server.client, count()
    server.mark()
    client.incrby("hot", 10**9)

    def broken(_):
        raise AdminError("the stream has broken")

    monkeypatch.setattr(Follower, "_drain_all", broken)
    with repeating(lambda: (client.decr("hot"), next(added))):
        assert "Left 1 key alone" in server.run("--command", "INCRBY", "--match", "hot", "--overwrite")
    assert int(client.get("hot")) == 10**9 - next(added)


def test_a_write_that_fails_leaves_all_keys_of_its_unit(server, monkeypatch):
    client, write_of = server.client, LiveKeys._write_of
    client.pipeline().set("a", 1, ex=600).rpush("b", 1).execute()
    server.mark()
    client.pipeline().decr("a").rpush("b", 2).execute()

    def damaged(self, row, **options):
        request = write_of(self, row, **options)
        return request if row.key == b"a" else (*request[:3], b"damaged", *request[4:])

    monkeypatch.setattr(LiveKeys, "_write_of", damaged)
    assert "checksum are wrong" in server.run("--command", "DECRBY")
    assert client.get("a") == b"0" and client.ttl("a") > 0 and client.lrange("b", 0, -1) == [b"1", b"2"]


class Shop:
    """Transfers, a queue and counters under one hash tag. Its model has only the good writes."""

    def __init__(self, client, tag, seed):
        self.client, self.random, self.tag, self._jobs = client, Random(seed), tag, count()
        self.accounts = [self.key(f"account:{each}") for each in range(8)]
        self.counters = [self.key(f"counter:{each}") for each in range(4)]
        self.todo, self.doing = self.key("todo"), self.key("doing")
        self.numbers = Counter(dict.fromkeys(self.accounts, 1000) | dict.fromkeys(self.counters, 0))
        self.queues, self.done, self.pushed = {self.todo: [], self.doing: []}, [], []
        client.mset(self.numbers)
        for _ in range(20):
            self.push()

    def key(self, name):
        return f"{{{self.tag}}}{name}"

    def transfer(self, amount=None):
        source, target = self.random.sample(self.accounts, 2)
        good = 0 if amount else self.random.randrange(1, 9)
        script = "redis.call('DECRBY', KEYS[1], ARGV[1]) redis.call('INCRBY', KEYS[2], ARGV[1])"
        self.client.eval(script, 2, source, target, amount or good)
        self.numbers.update({source: -good, target: good})

    def push(self):
        self.pushed.append(job := b"%d" % next(self._jobs))
        self.client.rpush(self.todo, job)
        self.queues[self.todo].append(job)

    def work(self):
        if job := self.client.lmove(self.todo, self.doing, "LEFT", "RIGHT"):
            self.client.lrem(self.doing, 1, job)
            self.queues[self.todo].remove(job)
            self.done.append(job)

    def count(self):
        self.client.incr(key := self.random.choice(self.counters))
        self.numbers[key] += 1

    def count_in_the_client(self):
        """Its SET is computed from a value that may be bad."""
        key = self.counters[0]
        script = "redis.call('SET', KEYS[1], redis.call('GET', KEYS[1]) + 1)"
        self.client.eval(script, 1, key)
        self.numbers[key] += 1

    def good(self):
        self.random.choice((self.transfer, self.transfer, self.push, self.work, self.count))()
        if self.random.random() < 0.05:
            self.count_in_the_client()

    def bad(self):
        self.transfer(7777)
        self.client.incrby(self.random.choice(self.counters), 7777)
        self.client.lmove(self.todo, self.doing, "RIGHT", "LEFT")

    def check(self, conflicts):
        live = dict(zip(self.numbers, map(int, self.client.mget(*self.numbers)), strict=True))
        live |= {key: self.client.lrange(key, 0, -1) for key in self.queues}
        assert sum(live[each] for each in self.accounts) == 8000
        assert sorted(live[self.todo] + live[self.doing] + self.done) == sorted(self.pushed)
        model = dict(self.numbers) | self.queues
        assert {key for key in model if live[key] != model[key]} <= conflicts
        assert conflicts & live.keys() <= {self.counters[0]}


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("live_rounds", [rounds._LIVE_ROUNDS, 1], ids=["as usual", "with holds"])
def test_sums_and_jobs_are_conserved(cluster, tmp_path, monkeypatch, seed, live_rounds):
    monkeypatch.setattr(rounds, "_LIVE_ROUNDS", live_rounds)
    shops = [Shop(cluster.source.client(), tag, f"{seed}{tag}") for tag in "abc"]
    cluster.mark()
    for _ in range(300):
        for shop in shops:
            shop.bad() if shop.random.random() < 0.05 else shop.good()
    with repeating(*(shop.good for shop in shops)) as go_on:
        bad = (
            each
            for each in cluster.log()
            if {"7777"} & {*each["command"]} or each["command"][3:4] == ["RIGHT"]
        )
        (ids := tmp_path / "ids").write_text("".join(f"{json.dumps(each)}\n" for each in bad))
        cluster.run("--ids", ids, "--list", path := tmp_path / "list")
        go_on()
        assert "Restored" not in cluster.run("--ids", ids)
    for shop in shops:
        shop.check({*conflicts_in(path)})
