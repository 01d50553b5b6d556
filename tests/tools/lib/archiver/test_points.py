"""The points that a recorder takes while shards stall or die, and while clocks are wrong."""

import re
from itertools import count, pairwise
from random import Random

import pytest

from starling.protocol.archiving import MOVED_DEL
from starling.tools.archive.timeline import timeline
from starling.tools.lib.archiver import recorder
from starling.tools.lib.archiver.clock import SETTLE_MS, Clock
from starling.tools.lib.archiver.outside import Now
from starling.tools.lib.archives.points import choose_shares, stale_slots
from starling.tools.lib.errors import AdminError
from tests.tools.lib.archiver.fakes import START_MS, World, seconds

YEAR_MS = 365 * 86_400_000
MOVE = b"REPLCONF", b"capa", b'slot-state:{"marks":{"5":["migrating","b"]}}'


@pytest.fixture
def world():
    world = World(3).start()
    world.run(10)
    return world


def kinds(world):
    return [each["kind"] for each in timeline(world.catalog(), world.time_ms)]


def test_each_second_has_its_writes(world):
    world.run(5)
    for time_ms in range(world.time_ms - 8000, world.time_ms + 1, 1000):
        assert world.last_write_ms(time_ms + 999) == time_ms
    assert (kinds(world), world.lag_ms) == (["restorable"], 1000)


def test_a_dead_shard_keeps_its_last_writes(world):
    node = world.nodes[0]
    node.write(b"SET", b"last", b"1")
    node.answers = False
    world.run(3)
    assert world.restored()["a"] == node.stream
    assert 5 in stale_slots(choose_shares(world.catalog().point_at(None).shards))


def test_a_stale_shard_keeps_the_keys_that_have_left_it_since_its_reading(world):
    source, target, _ = world.nodes
    source.write(*MOVE)
    source.write(b"DEL", b"moved")
    source.answers = target.answers = False
    world.run(3)
    assert b"moved" not in world.restored()["a"]


def open_slots(*nodes):
    """Opens a slot from each node to the next."""
    for source, target in pairwise(nodes):
        slot = str(source.state.slots[0][0] + 5)
        source.state.migrating[slot], target.state.importing[slot] = target.address[0], source.address[0]
        source.write(*MOVE)
        target.write(*MOVE)


@pytest.mark.parametrize("length", [2, 3])
def test_a_cycle_of_open_slots_has_a_point_each_second(world, length):
    open_slots(*world.nodes[:length], world.nodes[0])
    world.run(3)
    world.start().run(3)
    assert seconds(world.catalog())[-6:] == [*range(world.time_ms - 5000, world.time_ms + 1, 1000)]
    world.assert_right()


@pytest.mark.parametrize("seed", range(10))
@pytest.mark.parametrize("length", [2, 3])
def test_no_point_lacks_a_key_that_moves_in_a_cycle_between_two_readings(world, length, seed):
    rng, cycle, numbers = Random(seed), [*world.nodes[:length], world.nodes[0]], count()

    def move():
        for source, target in pairwise(cycle):
            if rng.random() < 0.2:
                target.write(b"RESTORE", key := b"key:%d" % next(numbers))
                source.write(MOVED_DEL, key)

    open_slots(*cycle)
    for each in world.nodes:
        each.after_reading = move
    world.run(30)
    catalog = world.catalog()
    assert len(seconds(catalog)) > 30
    for time_ms in seconds(catalog):
        data = b"".join(world.restored(time_ms + 500, catalog).values())
        left, arrived = ({*re.findall(name + rb"\s+\S+\s+(\S+)", data)} for name in (MOVED_DEL, b"RESTORE"))
        assert left <= arrived


def test_an_open_slot_to_a_dead_target_is_stale_while_no_key_leaves_its_source(world):
    open_slots(*world.nodes[:2])
    world.run(2)
    world.nodes[1].answers = False
    world.run(5)
    assert world.last_write_ms() == world.time_ms
    assert 5 in stale_slots(choose_shares(world.catalog().point_at(None).shards))


@pytest.mark.parametrize("is_moving", [False, True])
@pytest.mark.parametrize("stall", ["stream", "answer", "one slow answer"])
def test_a_point_has_the_writes_up_to_its_time_while_a_shard_stalls(world, stall, is_moving):
    source, target, slow = world.nodes
    if is_moving:
        open_slots(source, target)
        source.after_reading = lambda: source.write(MOVED_DEL, b"key")
    if stall == "one slow answer":
        slow.after_reading = lambda: setattr(slow, "delay_ms", 0)
    slow.is_streaming, slow.delay_ms = stall != "stream", {"stream": 0, "answer": 700}.get(stall, 300)
    world.run(6, step_ms=100)
    catalog = world.catalog()
    points = {
        each.time_ms for _, whole in catalog.read(1, catalog.newest().number) for each in whole.points()
    }
    points = [each for each in points if each > START_MS + 10_500]
    assert len(points) >= 2
    for time_ms in points:
        last = {name: int(re.findall(rb"\d{13}", data)[-1]) for name, data in world.restored(time_ms).items()}
        assert last["a"] == last["b"] == time_ms >= last["c"]


def test_a_move_to_a_stale_target_is_no_restore_point(world):
    source, target, _ = world.nodes
    open_slots(source, target)
    world.run(2)
    before_ms, target.answers = world.time_ms, False
    source.write(MOVED_DEL, b"key")
    world.run(5)
    assert world.catalog().point_at(None).time_ms == before_ms
    assert timeline(world.catalog(), world.time_ms)[-1]["detail"].startswith("it has not ended: slots are")


@pytest.mark.parametrize("is_forgotten", [True, False])
def test_the_slots_of_a_dead_shard_go_to_their_new_owner_without_a_new_epoch(world, is_forgotten):
    heir, _, dead = world.nodes
    dead.answers, dead.flags = False, frozenset({"master", "fail"})
    world.run(2)
    heir.state.slots += dead.state.slots
    if is_forgotten:
        world.nodes.remove(dead)
    world.run(3)
    assert world.restored().keys() == {"a", "b"}


def test_a_shard_that_is_only_slow_keeps_the_slots_of_its_higher_epoch(world):
    unaware, _, slow = world.nodes
    slow.answers = False
    unaware.state.slots += slow.state.slots
    world.run(3)
    assert world.restored().keys() == {"a", "b", "c"}


def test_flushes_and_deletions_are_recorded_for_each_point(world):
    world.nodes[1].state.flushes, world.nodes[1].state.deletions = 1, 40
    counts = []
    for _ in range(2):
        world.run(1)
        counts.append([(each.flushes, each.deletions) for each in world.catalog().newest().shards])
    assert [sorted(each) for each in counts] == [[(0, 0), (0, 0), (1, 40)], [(0, 0)] * 3]


@pytest.mark.parametrize("skew_ms", [-YEAR_MS, -5000, 5000, YEAR_MS])
@pytest.mark.parametrize("wrong", ["archiver", "node", "all", "archiver at its start"])
@pytest.mark.parametrize("shards", [1, 3])
def test_a_clock_that_is_wrong_for_some_seconds_changes_no_time(shards, wrong, skew_ms):
    world = World(shards).start(keep_ms=60_000)
    world.run(10)
    first_ms = world.catalog().spans()[-1].first.time_ms
    clocks = {"node": world.nodes[:1], "all": [world, *world.nodes]}.get(wrong, [world])
    for skew in (skew_ms, 0):
        for each in clocks:
            each.skew_ms = skew
        if skew and wrong == "archiver at its start":
            world.start()
        world.run(20)
    catalog = world.catalog()
    assert catalog.spans()[-1].first.time_ms == first_ms
    world.assert_right()
    assert catalog.point_at(None).time_ms == world.time_ms
    assert ("gap" in kinds(world)) == (wrong == "all" or (wrong, shards) == ("archiver at its start", 1))


@pytest.mark.parametrize("skew_ms", [-YEAR_MS, YEAR_MS])
def test_clocks_that_are_set_for_good_cost_a_gap_and_no_history(skew_ms):
    world = World().start(keep_ms=120_000)
    world.run(10)
    for each in (world, *world.nodes):
        each.skew_ms = skew_ms
    world.run(SETTLE_MS / 1000 + 40)
    assert world.last_write_ms(world.time_ms + skew_ms - 5000) == world.time_ms - 5000
    assert world.last_write_ms(START_MS + 8000) == START_MS + 8000


def test_a_time_outside_the_points_is_refused_with_the_nearest_ones(world):
    world.time_ms += 60_000
    world.start().run(5)
    for time_ms, error in {
        START_MS: "before the oldest restore point. The next point is",
        START_MS + 30_000: r"in a gap. The last point before it is \S+10.000Z. The next point is \S+11.000Z",
        START_MS + 99_000: "after the newest",
    }.items():
        with pytest.raises(AdminError, match=error):
            world.catalog().point_at(time_ms)
    assert kinds(world) == ["restorable", "gap", "restorable"]
    assert timeline(world.catalog(), world.time_ms + 120_000)[-1]["kind"] == "gap"


def test_a_primary_without_slots_outlasts_a_long_catch_up(monkeypatch):
    monkeypatch.setattr(recorder, "_POINT_BYTES", 1000)
    world = World(2)
    full, empty = world.nodes
    full.state.slots, empty.state.slots = [[0, 16383]], []
    world.start().run(5)
    world.time_ms += 120_000
    full.write(b"SET", b"large", bytes(2000))
    full.state.offset += 1  # The rest is on its way.
    world.start().run(1, writes=False)
    world.run(5)
    assert world.last_write_ms() == world.time_ms


@pytest.mark.parametrize("skew_ms", [-3000, 3000])
def test_a_wrong_clock_dates_no_point_before_its_writes(skew_ms):
    sent_ms, read_ms, now_ms = 100, 101, 120
    clock = Clock(Now(now_ms, START_MS + now_ms + skew_ms), None)
    clock.compare([START_MS + read_ms] * 3, sent_ms)
    assert 0 <= clock.next_time_ms() - (START_MS + now_ms) <= read_ms - sent_ms


def test_a_time_before_a_late_answer_gets_no_later_write(world):
    world.nodes[1].delay_ms = 400
    world.run(8, step_ms=100)
    point = world.catalog().point_at(None)
    for time_ms in (point.time_ms + 1, point.time_ms + 300):
        assert (
            max(int(re.findall(rb"\d{13}", data)[-1]) for data in world.restored(time_ms).values()) <= time_ms
        )


def test_a_point_follows_a_last_write_that_came_with_an_answer(world):
    node, written_ms = world.nodes[0], world.time_ms + world.interval_ms + 5
    node.early_ms = world.time_ms - written_ms
    node.write(b"SET", b"last", b"1")
    world.run(5, writes=False)
    assert written_ms < world.catalog().point_at(None).time_ms < written_ms + world.interval_ms
