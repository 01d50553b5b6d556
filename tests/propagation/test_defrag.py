"""Random commands give the same results while defragmentation moves every allocation that it may.

STARLING_DEFRAG_SEEDS sets the number of seeds. Under `make test-sanitizers`, any stale pointer is an error.
"""

from __future__ import annotations

import os
from collections import Counter
from collections.abc import Iterator
from itertools import islice
from random import Random

import pytest

from starling import IS_COMPILED
from starling.cluster.server.server import Server
from starling.cluster.store.defrag import defragment
from starling.cluster.store.relocator import Relocator
from tests.propagation.contents import contents, difference
from tests.propagation.histories import History, Step, draw_history
from tests.propagation.run import Run
from tests.support.local import Local

pytestmark = [pytest.mark.slow, pytest.mark.skipif(not IS_COMPILED, reason="needs the compiled build")]

SEEDS = range(int(os.environ.get("STARLING_DEFRAG_SEEDS", "3")))

COMMANDS = {
    "string": "SET k v; APPEND k v; SETRANGE k n v; SET k n; INCRBYFLOAT k 1; GET k; SETBIT k n 1",
    "sketch": "PFADD k m; PFCOUNT k",
    "hash": "HSET k m v; HDEL k m; HGET k m; HPEXPIRE k n FIELDS 1 m; HPERSIST k FIELDS 1 m; HSCAN k n",
    "set": "SADD k m; SREM k m; SISMEMBER k m; SSCAN k n",
    "intset": "SADD k n; SREM k n; SISMEMBER k n",
    "zset": "ZADD k 0 m; ZADD k n m; ZREM k m; ZRANK k m; ZPOPMIN k 9; ZRANGE k n +inf BYSCORE LIMIT 0 3",
    "list": "RPUSH k m; LPUSH k v; LPOP k 9; RPOP k; LSET k n v; LREM k 0 m; LINSERT k AFTER m v; LINDEX k n",
    "stream": "XADD k 1-* f v; XGROUP CREATE k g 0; XREADGROUP GROUP g g COUNT n STREAMS k >; XACK k g id;"
    " XDEL k id; XTRIM k MAXLEN n; XCLAIM k g g 0 id; XGROUP DELCONSUMER k g g; XINFO CONSUMERS k g",
}
"""For each type, the command that adds to it and then others. Lowercase letters stand for random values."""
ON_ANY_KEY = "DEL k; COPY k k REPLACE; RENAME k k; PEXPIREAT k 99999999999999; OBJECT ENCODING k; SWAPDB 0 1"


def endless_steps(server: Server, relocator: Relocator) -> Iterator[bool]:
    while True:
        for database in server.databases:
            yield from defragment(database, relocator)
        yield False


def one_pass(local: Local) -> Relocator:
    relocator = Relocator()
    assert list(defragment(local.server.databases[0], relocator))
    return relocator


class DefragmentedRun(Run):
    """A history with blocked clients, scripts, failovers and slot moves, and a few steps after each send."""

    def __init__(self, history: History) -> None:
        super().__init__(history, Counter())
        self.relocator, self._random, self._passes = Relocator(), Random(history.seed), {}

    def send(self, step: Step) -> None:
        super().send(step)
        self.simulation.run_for(1)
        server = self._random.choice((self._owner(), *self._hosts)).node.server
        if not (server.loading or server.scripting.is_suspended):
            steps = self._passes.setdefault(id(server), endless_steps(server, self.relocator))
            all(islice(steps, self._random.choice((1, 5, 200))))


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.ci_cases(1)
def test_all_copies_equal_the_primary(seed: int) -> None:
    run = DefragmentedRun(draw_history(seed))
    run.play()
    assert run.relocator.hits > 5000 and run.counts["replica"]


def requests(random: Random) -> Iterator[list[str]]:
    """Yields runs of similar requests, so that collections grow large and shrink again."""
    values = {
        "n": lambda: str(random.randrange(3000)),
        "m": lambda: f"m{(number := random.randrange(3000))}" * (1, 3, 40)[number % 3 if is_long else 0],
        "v": lambda: random.choice("abc") * int(2 ** random.uniform(0, 14 if is_long else 5)),
        "g": lambda: f"name{random.randrange(2)}",
        "id": lambda: f"1-{random.randrange(300)}",
        "k": lambda: f"{{{kind[0]}}}{kind}" + random.choice(("", "", "", "", "", "1", "long" * 70)),
    }
    while True:
        kind, is_long = random.choice(list(COMMANDS)), random.random() < 0.4
        own = COMMANDS[kind].split(";")
        chosen = random.choice((own[:1], own, random.sample(own, 2)))
        for each in (
            *random.choices(chosen, k=random.choice((5, 50, 600))),
            random.choice(ON_ANY_KEY.split(";")),
        ):
            yield [values[arg]() if arg in values else arg for arg in each.split()]


@pytest.mark.no_shadow("the other node is the copy")
@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.ci_cases(1)
def test_large_values_answer_as_on_a_node_without_defragmentation(seed: int) -> None:
    random, relocator, moved, plain = Random(seed), Relocator(), Local(), Local()
    steps = endless_steps(moved.server, relocator)
    for request in islice(requests(random), 20_000):
        assert moved.raw(*request) == plain.raw(*request), request
        relocator.step_work = random.choice((1, 10, 100))
        next(steps)
        moved.now_ms = plain.now_ms = plain.now_ms + 1
    ours, theirs = contents(moved.server, moved.now_ms), contents(plain.server, plain.now_ms)
    assert ours == theirs, difference(theirs, ours)
    assert relocator.hits > 100_000


def test_a_scan_misses_no_key_while_its_table_shrinks() -> None:
    local, keys = Local(), [b"{tag}%d" % number for number in range(10_000)]
    local.call("MSET", *(part for key in keys for part in (key, key)))
    local.call("DEL", *keys[::2])
    database, found, cursor = local.server.databases[0], set(), None
    before = sum(slot.__sizeof__() for slot in database.slots if slot)
    steps = endless_steps(local.server, Relocator())
    while cursor != 0:
        cursor, more = database.scan(cursor or 0, 20)
        found.update(more)
        all(islice(steps, 19))
    assert found == set(keys[1::2])
    assert sum(slot.__sizeof__() for slot in database.slots if slot) < 0.8 * before


def test_a_deep_sorted_set_with_equal_scores_stays_searchable() -> None:
    local, members = Local(), [b"member%05d" % number for number in range(10_000)]
    local.call("ZADD", "k", *(part for member in members for part in (0, member)))
    assert one_pass(local).hits > len(members)
    assert [local.call("ZRANK", "k", member) for member in members[::7]] == list(range(0, 10_000, 7))


def test_what_an_iterator_or_a_handle_refers_to_stays_in_place() -> None:
    local, elements = Local(), [b"element%d" % number for number in range(3000)]
    local.call("RPUSH", "k", *elements)
    entry = local.server.databases[0].stored(b"k")
    iterator = iter(entry.value)
    first = next(iterator)
    one_pass(local)
    assert [first, *iterator] == elements
    assert entry == local.server.databases[0].stored(b"k")


def test_deleted_hashes_leave_the_field_expiry_index() -> None:
    local = Local()
    for number in range(200):
        local.call("HSETEX", number, "EX", 100, "FIELDS", 1, "field", "value")
    local.call("DEL", *range(180))
    one_pass(local)
    assert len(local.server.databases[0].field_expiry) == 20
