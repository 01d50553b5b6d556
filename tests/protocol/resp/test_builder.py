"""Tests for the reply builder. In the compiled build they compare its RESP with that of ordinary values."""

import random

import pytest

from starling.protocol.resp.builder import new_builder
from starling.protocol.resp.types import NULL_ARRAY, OK, DoubleText, ErrorReply, MapReply, SetReply
from tests.protocol.resp.encoding import encoded


def add_scalar(out, rng):
    number = rng.choice((0, 9, 10, 99, 100, -1, 2**63 - 1, -(2**63)))
    score = rng.choice((0.0, -1.5, 0.1, 1e300, float("inf"), float("-inf")))
    text = rng.randbytes(rng.choice((0, 5, 600, 5000)))
    other = rng.choice((OK, ErrorReply(b"ERR no"), 2**70, [1, [b"a"]], None, b"x", DoubleText(b"1.50")))
    add, arguments, value = rng.choice(
        (
            (out.bulk, [text], text),
            (out.bulk_integer, [number], b"%d" % number),
            (out.integer, [number], number),
            (out.score, [score], score),
            (out.null, [], None),
            (out.null_array, [], NULL_ARRAY),
            (out.value, [other], other),
        )
    )
    add(*arguments)
    return value


def add_value(out, rng, depth):
    """Adds a random value to the builder, and returns the same as an ordinary reply."""
    kind = rng.choice(("array", "map", "set", "unknown", "bulks", "scalar")) if depth else "scalar"
    count = rng.choice((0, 1, 2, 12))
    if kind == "scalar":
        return add_scalar(out, rng)
    if kind == "bulks":
        values = [b"%d" % index for index in range(count)]
        out.array(count)
        out.bulks(values)
        return values
    mark = out.begin_array() if kind == "unknown" else getattr(out, kind)(count)
    items = [add_value(out, rng, depth - 1) for _ in range(2 * count if kind == "map" else count)]
    if kind == "unknown":
        out.end_array(mark, count)
    return {"map": MapReply, "set": SetReply}.get(kind, list)(items)


@pytest.mark.parametrize("protocol", [2, 3])
@pytest.mark.parametrize("encodes", [False, True])
def test_a_built_reply_equals_the_ordinary_value(protocol, encodes):
    for seed in range(100):
        out = new_builder(protocol, encodes)
        expected = add_value(out, random.Random(seed), 3)
        reply = out.finish()
        assert encoded([reply], protocol) == encoded([expected], protocol)
        assert encodes or reply == expected
