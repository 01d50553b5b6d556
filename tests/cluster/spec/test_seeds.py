"""Tests the syntax of `cluster-seeds`."""

from __future__ import annotations

import pytest

from starling.cluster.spec.option_kinds import OptionError
from starling.cluster.spec.options import ServerOptions
from starling.cluster.spec.seeds import SeedName, parse_seeds


def test_seeds_are_normalized_and_sorted() -> None:
    seeds = parse_seeds(("B:7000, a:7000@7001", "[0::1]:7000", "::1:7000 b:7000"))
    assert seeds == (SeedName("::1", 7000, 17000), SeedName("a", 7000, 7001), SeedName("b", 7000, 17000))
    assert list(map(str, seeds)) == ["[::1]:7000", "a:7000@7001", "b:7000"]


@pytest.mark.parametrize(
    "text",
    [
        "a",
        ":7000",
        "a:0",
        "a:60000",
        "a:1@0",
        "a:b:1",
        "[a]:1",
        "é:1",
        " ".join(f"a:{n}" for n in range(1, 34)),
    ],
)
def test_a_bad_seed_is_refused(text: str) -> None:
    with pytest.raises(OptionError, match="seed"):
        ServerOptions().set("cluster-seeds", [text])
