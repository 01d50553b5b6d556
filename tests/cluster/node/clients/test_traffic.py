from __future__ import annotations

from starling.cluster.node.clients.traffic import Traffic


def test_totals_include_replication_traffic_and_rates_cover_two_seconds() -> None:
    traffic = Traffic()
    traffic.sample(0)
    assert traffic.info_fields()["instantaneous_input_kbps"] == "0.00"
    for second in range(1, 5):
        traffic.count_primary_read(2048 * second)
        traffic.sample(second * 1000)
    fields = traffic.info_fields()
    assert fields["total_reads_processed"] == 4
    assert fields["total_net_input_bytes"] == fields["total_net_repl_input_bytes"] == 2048 * 10
    assert fields["instantaneous_input_kbps"] == fields["instantaneous_input_repl_kbps"] == "7.00"
    assert fields["instantaneous_output_kbps"] == "0.00"
    traffic.reset()
    assert traffic.info_fields()["total_net_input_bytes"] == 0
