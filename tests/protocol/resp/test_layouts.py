"""Tests for the cache of argument offsets that lets the request parser skip repetitive input."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from starling.protocol.resp.layouts import BYTES_MAX, LAYOUTS_MAX, LEARNT_EVERY, Layout, Layouts
from starling.protocol.resp.primitives import encode_command


@given(st.lists(st.lists(st.binary(max_size=12), min_size=1, max_size=4), max_size=4), st.integers(1, 255))
def test_a_layout_matches_only_if_the_changed_byte_is_inside_an_argument(
    requests: list[list[bytes]], bits: int
) -> None:
    layout, fitting = Layout(requests), 0
    data = b"".join(map(encode_command, requests))
    for at, byte in enumerate(data):
        other = data[:at] + bytes([byte ^ bits]) + data[at + 1 :]
        found: list[list[bytes]] = []
        fits = layout.read(other, found)
        assert b"".join(map(encode_command, found)) == (other if fits else b"")
        fitting += fits
    assert fitting == sum(len(arg) for argv in requests for arg in argv)


def test_only_recent_small_layouts_are_cached() -> None:
    layouts = Layouts()
    requests = [[b"ECHO", bytes(size)] for size in (*range(3 * LAYOUTS_MAX), BYTES_MAX)]
    sizes = [len(encode_command(argv)) for argv in requests]
    for size, argv in zip(sizes, requests, strict=True):
        for _ in range(LEARNT_EVERY):
            layouts.parsed(size, [argv])
    assert list(layouts.by_size) == sizes[-LAYOUTS_MAX - 1 : -1]
