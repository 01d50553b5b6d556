from __future__ import annotations

from starling.cluster.node.monitoring.metrics import SAMPLES_PER_CHUNK, exposition
from starling.protocol.resp.types import Verbatim
from tests.cluster.node.monitoring.http_client import key, scrape
from tests.cluster.node.simulated import formed_cluster
from tests.cluster.node.single import RawClient, SingleNode


def test_command_key_and_error_counters_are_exported(single: SingleNode, raw: RawClient) -> None:
    raw.send(b"SET a 1 EX 100\r\nSET b 1\r\nGET a\r\nGET c\r\nLPUSH a 1\r\nGET\r\nCONFIG GET port\r\n")
    raw.send(b"SELECT 3\r\nSET a 1\r\n")
    found = scrape(single.node.server)
    assert found[key("redis_up")] == 1
    assert found[key("redis_connected_clients")] == 1
    assert found[key("redis_db_keys", db="db0")] == 2
    assert found[key("redis_db_keys_expiring", db="db0")] == 1
    assert 99 < found[key("redis_db_avg_ttl_seconds", db="db0")] < 100
    assert found[key("redis_db_keys", db="db3")] == 1
    assert found[key("redis_keyspace_hits_total")] == 1
    assert found[key("redis_keyspace_misses_total")] == 1
    assert found[key("redis_commands_total", cmd="set")] == 3
    assert found[key("redis_commands_total", cmd="config|get")] == 1
    assert found[key("redis_commands_rejected_calls_total", cmd="get")] == 1
    assert found[key("redis_commands_failed_calls_total", cmd="lpush")] == 1
    assert found[key("redis_errors_total", err="WRONGTYPE")] == 1


def test_indexes_are_added_up_and_add_no_series(single: SingleNode, raw: RawClient) -> None:
    def search_metrics() -> dict[str, float]:
        found = {each: value for each, value in scrape(single.node.server).items() if "_search_" in each[0]}
        assert not any(labels for _, labels in found)
        return {name.partition("_search_")[2]: value for (name, _), value in found.items()}

    before = search_metrics()
    raw.send(b"HSET a n 1\r\nHSET b n 2\r\nHSET c n text\r\n")
    for number in range(3):
        raw.send(b"FT.CREATE idx%d SCHEMA n NUMERIC\r\nFT.SEARCH idx%d *\r\n" % (number, number))
    found = search_metrics()
    assert found.keys() == before.keys()
    assert found.pop("used_memory_indexes_bytes") > before["used_memory_indexes_bytes"] == 0
    assert found == {
        "number_of_indexes": 3,
        "total_num_docs_in_indexes": 6,
        "indexing_failures_total": 3,
        "indexes_building": 0,
        "indexes_loading": 0,
        "build_percent": 100,
        "build_seconds": 0,
    }


def test_command_durations_are_exported_as_a_histogram_and_in_seconds(single: SingleNode) -> None:
    stats = single.node.server.statistics.of("get")
    stats.calls, stats.spent_ns = 6, 2_000_312_000
    stats.durations.update({1: 2, 5: 1, 6: 1, 300: 1, 2_000_000: 1})
    found = scrape(single.node.server)
    name = "redis_commands_latencies_usec"
    buckets = {
        dict(labels)["le"]: value for (each, labels), value in found.items() if each == f"{name}_bucket"
    }
    assert [buckets[limit] for limit in ("1", "2", "5", "10", "200", "500", "1000000", "+Inf")] == (
        [2, 2, 3, 4, 4, 5, 5, 6]
    )
    assert found[key(f"{name}_count", cmd="get")] == 6
    assert found[key("redis_commands_duration_seconds_total", cmd="get")] == 2.000312


def test_a_metric_with_many_samples_has_one_type_line(single: SingleNode) -> None:
    for number in range(2 * SAMPLES_PER_CHUNK + 1):
        single.node.server.statistics.of(f"command{number}").calls = number + 1
    text = b"".join(exposition(single.node.server))
    assert text.count(b"# TYPE redis_commands_total ") == 1
    assert text.count(b"\nredis_commands_total{") == 2 * SAMPLES_PER_CHUNK + 1


def test_client_controlled_label_values_are_escaped(single: SingleNode, raw: RawClient) -> None:
    for code in (rb"\xff\xfe", rb"a\"b", rb"a\\"):
        raw.send(b'EVAL "return {err=ARGV[1]}" 0 "' + code + b' text"\r\n')
    found = scrape(single.node.server)
    for label in ("\\xff\\xfe", 'a"b', "a\\"):
        assert found[key("redis_errors_total", err=label)] == 1


def test_primary_and_replica_export_their_replication_state() -> None:
    cluster = formed_cluster(2, primaries=1)
    primary, replica = (host.node.server for host in cluster.hosts)
    cluster.until(lambda: primary.primary_side.replicas != [] and replica.replica_side.link_up, 10_000)
    cluster.simulation.run_for(2000)
    labels = {"master_host": "10.0.0.1", "master_port": "7000"}
    assert scrape(replica)[key("redis_master_link_up", **labels)] == 1
    found = scrape(primary)
    assert found[key("redis_connected_slaves")] == 1
    names = {"slave_ip": "10.0.0.2", "slave_port": "7000", "slave_state": "online"}
    offset = found[key("redis_connected_slave_offset_bytes", **names)]
    assert 0 < offset <= found[key("redis_master_repl_offset")]


def test_gossip_metrics_match_cluster_info() -> None:
    cluster = formed_cluster(3, primaries=3, cluster_node_timeout="1000")
    cluster.hosts[2].crash()
    host = cluster.hosts[0]
    core = host.node.core
    assert core is not None
    cluster.until(lambda: core.queries.members_fail() == 1, 10_000)
    found = scrape(host.node.server)
    text = host.call("CLUSTER", "INFO")
    assert isinstance(text, Verbatim | bytes)
    lines = (text.text if isinstance(text, Verbatim) else text).decode().split("\r\n")[:-1]
    fields = dict(line.split(":") for line in lines)
    assert [found[key("starling_members", state=state)] for state in ("ok", "pfail", "fail")] == [2, 0, 1]
    assert found[key("redis_cluster_slots_assigned")] == 16384
    assert found[key("redis_cluster_slots_fail")] == float(fields["cluster_slots_fail"]) > 0
    assert found[key("redis_cluster_state")] == 0
    for kind in ("ping", "rumor"):
        for direction in ("sent", "received"):
            for unit in ("messages", "bytes"):
                value = found[key(f"starling_gossip_{direction}_{unit}_total", type=kind)]
                assert 0 < value <= float(fields[f"cluster_stats_{unit}_{kind}_{direction}"])
    assert 0 < found[key("starling_gossip_round_trip_seconds")] < 0.1
    assert found[key("starling_gossip_rumors_total")] == float(fields["cluster_stats_rumors_spread"]) > 0
