from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from starling.cluster.store.values.radix_tree import radix_tree_nodes
from tests.support.local import NOW_MS, Local

digits = st.integers(0, 3)
keys = st.lists(digits, min_size=16, max_size=16).map(bytes)


def branches(rows: list[bytes], depth: int = 0) -> int:
    """A simple reference implementation of XINFO STREAM's radix-tree-nodes: recursively counts the tree's
    nodes for these 16-byte IDs. A sequence of bytes that all IDs share counts as one node.
    """
    if depth == 16:
        return 1
    shared = depth
    while shared < 16 and len({row[shared] for row in rows}) == 1:
        shared += 1
    run = 1 if shared > depth else 0
    if shared == 16:
        return run + 1
    parts: dict[int, list[bytes]] = {}
    for row in rows:
        parts.setdefault(row[shared], []).append(row)
    return run + 1 + sum(branches(part, shared + 1) for part in parts.values())


@given(st.sets(keys, min_size=1, max_size=30))
def test_the_radix_tree_node_count_matches_a_recursive_count(rows: set[bytes]) -> None:
    ordered = sorted(rows)
    assert radix_tree_nodes([int.from_bytes(row, "big") for row in ordered]) == branches(ordered)


@given(st.sets(keys, min_size=1, max_size=20), st.randoms())
@pytest.mark.slow
def test_the_radix_tree_node_count_follows_additions_and_removals(rows: set[bytes], random) -> None:
    local, stored = Local(), []
    local.options.stream_node_max_entries = 1

    def text(row: bytes) -> str:
        return f"{int.from_bytes(row[:8], 'big')}-{int.from_bytes(row[8:], 'big')}"

    for row in sorted(rows - {bytes(16)}):
        local.call("XADD", "s", text(row), "f", "v")
        stored.append(row)
        if (choice := random.randrange(5)) == 0:
            local.call("XDEL", "s", text(stored.pop(random.randrange(len(stored)))))
        elif choice == 1:
            stored = stored[-3:]
            local.call("XTRIM", "s", "MAXLEN", 3)
        reply = local.call("XINFO", "STREAM", "s")
        assert reply[b"radix-tree-keys"] == len(stored)
        assert reply[b"radix-tree-nodes"] == (branches(stored) if stored else 1)


def test_an_empty_radix_tree_has_one_node() -> None:
    assert radix_tree_nodes([]) == 1


def test_xinfo_reports_consumers_and_pending_entries(local: Local) -> None:
    local.call("XADD", "s", "1-1", "f", "v")
    local.call("XGROUP", "CREATE", "s", "g", 0)
    local.call("XREADGROUP", "GROUP", "g", "ann", "STREAMS", "s", ">")
    local.now_ms += 5
    assert local.call("XINFO", "CONSUMERS", "s", "g") == [
        {b"name": b"ann", b"pending": 1, b"idle": 5, b"inactive": 5}
    ]
    full = local.call("XINFO", "STREAM", "s", "FULL")
    assert isinstance(full, dict) and full[b"entries"] == [[b"1-1", [b"f", b"v"]]]
    [group] = full[b"groups"] if isinstance(full[b"groups"], list) else []
    assert isinstance(group, dict)
    assert (group[b"entries-read"], group[b"lag"]) == (1, 0)
    assert group[b"pending"] == [[b"1-1", b"ann", NOW_MS, 1]]


def times(local: Local, key: str = "s") -> list[tuple[int, int]]:
    return [(each[b"idle"], each[b"inactive"]) for each in local.call("XINFO", "CONSUMERS", key, "g")]


def test_a_consumer_is_active_only_when_an_entry_becomes_pending_for_it(local: Local) -> None:
    local.call("XGROUP", "CREATE", "s", "g", 0, "MKSTREAM")
    for request, inactive_ms in (
        ("XREADGROUP GROUP g ann STREAMS s >", -1),
        ("XADD s 1 f v; XREADGROUP GROUP g ann NOACK STREAMS s >", -1),
        ("XADD s 2 f v; XREADGROUP GROUP g ann STREAMS s >", 5),
        ("XREADGROUP GROUP g ann STREAMS s 0", 10),
        ("XCLAIM s g ann 9999 2", 15),
        ("XCLAIM s g ann 0 2 IDLE 77", 5),
        ("XAUTOCLAIM s g ann 9999 0", 10),
        ("XAUTOCLAIM s g ann 0 0", 5),
    ):
        for each in request.split(";"):
            local.call(*each.split())
        local.now_ms += 5
        assert times(local) == [(5, inactive_ms)], request
    [group] = local.call("XINFO", "STREAM", "s", "FULL")[b"groups"]
    assert group[b"consumers"][0][b"active-time"] == local.now_ms - 5


@pytest.mark.parametrize("first_add", ["XADD s 1 f v", "XADD s IDMP producer message * f v"])
def test_the_active_time_is_copied_and_is_saved_in_newer_formats(first_add: str) -> None:
    local, read = Local(), "XREADGROUP GROUP g ann STREAMS s >"
    for request in (first_add, "XGROUP CREATE s g 0", read, read, "XGROUP CREATECONSUMER s g bob"):
        local.now_ms += 5
        local.call(*request.split())
    local.call("COPY", "s", "copy")
    local.call("RESTORE", "older", 0, local.call("DUMP", "s"))
    local.call("CONFIG", "SET", "rdb-format", "redis-7.4")
    local.call("RESTORE", "newer", 0, local.call("DUMP", "s"))
    assert times(local) == times(local, "copy") == times(local, "newer") == [(5, 10), (0, -1)]
    assert times(local, "older") == [(5, 5), (0, 0)]


def test_xinfo_stream_full_returns_ten_entries_by_default(local: Local) -> None:
    for n in range(1, 31):
        local.call("XADD", "s", f"{n}-1", "f", "v")
    for count, expected in (((), 10), (("COUNT", 0), 30), (("COUNT", 3), 3), (("COUNT", -1), 10)):
        full = local.call("XINFO", "STREAM", "s", "FULL", *count)
        assert isinstance(full, dict) and isinstance(full[b"entries"], list)
        assert len(full[b"entries"]) == expected
