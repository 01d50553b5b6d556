"""Tests for MOVE steps on simulated nodes."""

from starling.cluster.node.autopilot.mover import CANCELED
from starling.protocol.gossip.usage import Metric, Move
from starling.protocol.keyslot import key_slot
from tests.cluster.node.autopilot.balancing import Balancing
from tests.cluster.node.migration.moving import BANDWIDTH

ALL = [(0, 5460)]
TEN_SLOTS = Move(Metric.SLOTS, 10, max_bytes=1 << 20)


def test_a_repeated_step_moves_its_slots_and_keys_once():
    cluster = Balancing()
    cluster.put(5455, 10, 10)
    cluster.begin(TEN_SLOTS)
    cluster.begin(TEN_SLOTS)
    assert cluster.outcome() == ""
    assert cluster.source_ranges() == [(0, 5450)]
    assert (cluster.source.call("DBSIZE"), cluster.target.call("DBSIZE")) == (0, 2)


def test_the_source_measures_the_slots_again_and_stops_at_the_byte_limit():
    cluster = Balancing("memory")
    cluster.run(2000)
    cluster.put(5458, 30_000)
    cluster.put(5455, 30_000)
    cluster.begin(Move(Metric.SLOTS, 10, max_bytes=50_000))
    assert cluster.outcome() == ""
    assert cluster.source_ranges() == [(0, 5455)]


def test_a_move_by_memory_takes_the_slots_that_hold_the_amount():
    cluster = Balancing("memory")
    for slot in (5400, 5300, 5200):
        cluster.put(slot, 10_000)
    cluster.run(2000)
    cluster.begin(Move(Metric.MEMORY, 20_000, max_bytes=1 << 20, goal=40_000))
    assert cluster.outcome() == ""
    assert cluster.source_ranges() == [(0, 5299)]


def test_a_slot_that_does_not_fit_is_reported_until_it_has_shrunk():
    cluster = Balancing()
    cluster.put(0, 50_000)
    everything = Move(Metric.SLOTS, 5461, max_bytes=10_000, may_empty=True, max_slot_bytes=20_000)
    cluster.begin(everything)
    assert (cluster.outcome(), cluster.source_ranges()) == ("", [(0, 0)])
    cluster.begin(everything)
    assert cluster.outcome().endswith("but the move may take only 20000 bytes")
    assert 50_000 < cluster.meter.usage().needed_bytes < 51_000
    cluster.configure(cluster.source, "cluster-allow-replica-migration", "no")
    cluster.put(0, 15_000)
    cluster.begin(everything)
    assert (cluster.outcome(), cluster.source_ranges()) == ("", [])
    assert cluster.meter.usage().needed_bytes == 0


def test_the_target_refuses_slots_that_would_exceed_its_maxmemory():
    cluster = Balancing()
    cluster.put(5460, 300_000)
    cluster.configure(cluster.target, "maxmemory", 100_000)
    cluster.begin(TEN_SLOTS)
    assert cluster.outcome().startswith("OOM The target needs about")
    assert cluster.source_ranges() == ALL


def index_words(cluster, *slots):
    """Stores a text of 20 kB in each slot. Its index takes several times as much."""
    assert cluster.source.call("FT.CREATE", "idx", "SCHEMA", "text", "TEXT") == b"OK"
    for slot in slots:
        key = next(f"doc:{number}" for number in range(1 << 20) if key_slot(b"doc:%d" % number) == slot)
        cluster.source.call("HSET", key, "text", " ".join(f"{slot}w{number}" for number in range(2000)))
    cluster.run(2000)


def test_the_byte_limit_of_a_move_counts_the_search_indexes():
    cluster = Balancing()
    index_words(cluster, 5458, 5455)
    cluster.begin(Move(Metric.SLOTS, 10, max_bytes=cluster.source.node.server.search.memory_bytes()))
    assert cluster.outcome() == ""
    assert cluster.source_ranges() == [(0, 5455)]


def test_the_target_refuses_slots_whose_search_indexes_would_exceed_its_maxmemory():
    cluster = Balancing()
    index_words(cluster, 5460)
    used_bytes = cluster.target.node.server.memory.limited_bytes()
    cluster.configure(cluster.target, "maxmemory", used_bytes + 100_000)
    cluster.begin(TEN_SLOTS)
    assert cluster.outcome().startswith("OOM The target needs about")


def test_a_step_is_canceled_before_or_during_its_migration():
    cluster = Balancing()
    cluster.begin(TEN_SLOTS)
    cluster.mover.cancel(7)
    assert (cluster.outcome(), cluster.source.node.cluster.migrations.tasks()) == (CANCELED, [])
    cluster.put(5460, *[1000] * 100)
    cluster.configure(cluster.source, BANDWIDTH, 10_000)
    cluster.begin(TEN_SLOTS)
    cluster.until(lambda: cluster.target.node.server.databases[0].slot_count(5460))
    cluster.mover.cancel(7)
    assert (cluster.outcome(), cluster.source_ranges()) == (CANCELED, ALL)


def test_a_missing_password_is_explained():
    cluster = Balancing()
    cluster.configure(cluster.target, "requirepass", "secret")
    cluster.begin(TEN_SLOTS)
    assert "check masteruser and masterauth on both: NOAUTH" in cluster.outcome()
    cluster.configure(cluster.source, "masterauth", "secret")
    cluster.begin(TEN_SLOTS)
    assert cluster.outcome() == ""
