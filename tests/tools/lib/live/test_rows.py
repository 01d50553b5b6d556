from __future__ import annotations

from starling.tools.lib.live.rows import address_sort_key, rows_of
from tests.support.waiting import until
from tests.tools.lib.live.helpers import four_nodes, member_at, monitored


def test_rows_have_metrics_only_for_responding_nodes() -> None:
    fake = four_nodes()
    with monitored(fake) as monitor:
        rows = {row.node[1]: row for row in rows_of(monitor)}
        assert (rows[1].slots, rows[1].keys, rows[1].memory_bytes, rows[1].lag_bytes) == (
            5461,
            15,
            1 << 20,
            None,
        )
        assert (rows[4].slots, rows[4].primary, rows[4].lag_bytes) == (None, rows[1].node, 3000)
        fake.nodes[1].is_down = True
        until("the error", lambda: bool(monitor.of(member_at(monitor, 1)).error))
        row = next(row for row in rows_of(monitor) if row.node[1] == 1)
        assert (row.state, row.slots, row.keys, row.requests) == ("no answer", 5461, None, None)


def test_addresses_are_sorted_numerically() -> None:
    addresses = [
        ("a", 1),
        ("10.0.0.9", 2),
        ("10.0.0.9", 10),
        ("10.0.0.10", 1),
        ("redis-1.local", 1),
        ("::1", 1),
    ]
    assert sorted(addresses, key=address_sort_key)[-3:] == addresses[1:4]
