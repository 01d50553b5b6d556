"""A stable merge sort of nodes by their means. A node is two doubles, and positions here count doubles."""

from __future__ import annotations

from starling.cluster.store.tdigest.doubles import DoubleArray, Doubles
from starling.cluster.store.values.signals import handle_signals


def sort_nodes(array: DoubleArray, middle: int, end: int) -> None:
    """Sorts the nodes before `end`, of which those before `middle` are in order."""
    scratch = DoubleArray(end - middle)
    nodes, spare = array.doubles(0), scratch.doubles(0)
    _sort(nodes, spare, middle, end)
    _merge(nodes, spare, 0, middle, end)


def _sort(nodes: Doubles, spare: Doubles, start: int, end: int) -> None:
    if end - start > 2:
        middle = start + ((end - start) >> 2 << 1)
        _sort(nodes, spare, start, middle)
        _sort(nodes, spare, middle, end)
        _merge(nodes, spare, start, middle, end)
        if end - start > 1 << 16:
            handle_signals()


def _merge(nodes: Doubles, spare: Doubles, start: int, middle: int, end: int) -> None:
    """Works from the back, so that a few new nodes move only those above them."""
    if start == middle or nodes[middle - 2] <= nodes[middle]:
        return
    right = end - middle
    for at in range(right):
        spare[at] = nodes[middle + at]
    while right:
        right -= 2
        mean = spare[right]
        while middle > start and nodes[middle - 2] > mean:
            middle -= 2
            nodes[middle + right + 2] = nodes[middle]
            nodes[middle + right + 3] = nodes[middle + 1]
        nodes[middle + right] = mean
        nodes[middle + right + 1] = spare[right + 1]
