"""HyperLogLogs, compared with a real redis-server byte by byte, corrupt ones included."""

from __future__ import annotations

import random

import pytest

from starling.cluster.store.values import hyperloglog
from tests.parity.compare import Command, play
from tests.parity.drive import Drive
from tests.parity.families.hyperloglogs import FAMILY, sketch_of
from tests.support.oracle import Oracle

pytestmark = pytest.mark.parity

USUAL = b"3000"


def test_sketches(drive: Drive) -> None:
    drive(FAMILY)


@pytest.mark.parametrize("sparse_bytes_max", [b"200", USUAL, b"20000"])
def test_a_sketch_that_grows(oracle: Oracle, sparse_bytes_max: bytes) -> None:
    script: list[Command] = [(b"CONFIG", b"SET", b"hll-sparse-max-bytes", sparse_bytes_max)]
    for part in range(60):
        script.append((b"PFADD", b"a", *(b"a%d" % number for number in range(part * 40, part * 40 + 40))))
        script.append((b"PFADD", b"b", b"b%d" % part, b"a%d" % part))
        if part % 6 == 0:
            script += [(b"PFDEBUG", b"ENCODING", b"a"), (b"PFCOUNT", b"a"), (b"GET", b"a"), (b"GET", b"b")]
            script += [(b"PFMERGE", b"c", b"b"), (b"PFMERGE", b"d", b"a", b"b"), (b"PFCOUNT", b"a", b"b")]
            script += [(b"GET", b"c"), (b"GET", b"d"), (b"PFCOUNT", b"d")]
    play(oracle, script)


@pytest.mark.parametrize("dense", [False, True])
def test_each_byte_flipped(oracle: Oracle, dense: bool) -> None:
    sketch = sketch_of(b"x", b"y", b"z", *(b"%d" % number for number in range(40)), dense=dense)
    random_bits = random.Random(4)
    script: list[Command] = []
    for at in range(len(sketch)) if not dense else (*range(20), 5000, 12303):
        flipped = bytearray(sketch)
        flipped[at] ^= 1 << random_bits.randrange(8)
        script += [(b"SET", b"a", bytes(flipped)), (b"SET", b"b", bytes(flipped))]
        script += [(b"PFCOUNT", b"a"), (b"PFCOUNT", b"b", b"none"), (b"PFDEBUG", b"ENCODING", b"a")]
        script += [(b"PFADD", b"a", b"p", b"q", b"r", b"s"), (b"PFMERGE", b"c", b"b"), (b"GET", b"a")]
        script += [(b"PFDEBUG", b"TODENSE", b"b"), (b"DEL", b"c")]
    play(oracle, script)


def test_impossible_register_values(oracle: Oracle) -> None:
    """PFCOUNT must reply as Redis does for a corrupt HyperLogLog whose registers all exceed the largest valid
    value.
    """
    full = sketch_of(dense=True)[:15] + b"\x80" + b"\xff" * (hyperloglog.DENSE_BYTES - 16)
    play(oracle, [(b"SET", b"a", full), (b"PFCOUNT", b"a"), (b"PFCOUNT", b"a", b"b"), (b"GET", b"a")])


def test_self_test(oracle: Oracle) -> None:
    play(oracle, [(b"PFSELFTEST",)])
