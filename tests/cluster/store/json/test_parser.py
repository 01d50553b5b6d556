"""Tests for the JSON parser. The expected texts and errors are those of RedisJSON 2.8."""

import json
import math
import os
import struct

import pytest

from starling.cluster.spec.errors import CommandError
from starling.cluster.store.json.parser import DEPTH_MAX, parse
from tests.support.json_requests import SPELLINGS, JsonRequests

RUNS = int(os.environ.get("STARLING_JSON_RUNS", "600"))


def compact(text: bytes) -> bytes:
    return parse(text, DEPTH_MAX, True).text


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (b' { "a" : [ 1 ,\t{ } ]\r\n} ', b'{"a":[1,{}]}'),
        (b'[ {"a":1,"b":{"c":1,"c":2},"\\u0061":3}]', b'[{"a":3,"b":{"c":2}}]'),
        (rb'"\u0000\u001F\/\u0008\u00e9\ud83d\ude00\u0022"', r'"\u0000\u001f/\bé😀\""'.encode()),
        (b"[-0,0e0,1E2,1.50,1e15,1e16,1e-400]", b"[-0.0,0.0,100.0,1.5,1000000000000000.0,1e16,0.0]"),
        (
            b"[1e-5,-1.5e-5,0.000001,0.1234567890123456789012]",
            b"[0.00001,-0.000015,1e-6,0.12345678901234568]",
        ),
        (b"[18446744073709551615,18446744073709551616]", b"[18446744073709551615,1.8446744073709552e19]"),
        (b"[-9223372036854775808,-9223372036854775809]", b"[-9223372036854775808,-9.223372036854776e18]"),
    ],
)
def test_compact_text(text, expected):
    assert compact(text) == expected


@pytest.mark.parametrize(
    ("text", "error"),
    [
        (b"", "EOF while parsing a value at line 1 column 0"),
        (b"[\n1,\n x]", "expected value at line 3 column 2"),
        (b"[1,]", "trailing comma at line 1 column 4"),
        (b"01", "invalid number at line 1 column 2"),
        (b"1e400", "number out of range at line 1 column 5"),
        (b"9" * 5000, "number out of range at line 1 column 5000"),
        (rb'"\ud800"', "unexpected end of hex escape at line 1 column 8"),
        (rb'"\udc00"', "lone leading surrogate in hex escape at line 1 column 7"),
        (b'"\xff"', "Couldn't parse as UTF-8 string"),
        (b"[" * 100_000, "recursion limit exceeded at line 1 column 128"),
    ],
    ids=range(10),
)
def test_errors(text, error):
    with pytest.raises(CommandError, match=f"^{error}$"):
        parse(text, DEPTH_MAX, False)


@pytest.mark.parametrize("name", [0, 15, 16, 29])
def test_a_repeated_name_in_a_large_object(name):
    members = dict.fromkeys(range(30), 0)
    text = json.dumps(members)[:-1] + f',"{name}":1}}'
    assert compact(text.encode()) == compact(json.dumps(members | {name: 1}).encode())


def test_every_double_keeps_its_value():
    random = JsonRequests(1)
    numbers = [*filter(math.isfinite, struct.unpack(f"{RUNS}d", random.randbytes(8 * RUNS)))]
    numbers += [random.random() * 10 ** random.randint(-7, 18) for _ in range(RUNS)]
    text = compact(json.dumps(numbers).encode())
    assert json.loads(text) == numbers
    assert compact(text) == text


def as_python_reads(text: bytes) -> str | None:
    def checked(value):
        json.dumps(value, allow_nan=False, ensure_ascii=False).encode()
        return value

    def integer(digits):
        return int(digits) if digits != "-0" and -(2**63) <= int(digits) < 2**64 else float(digits)

    try:
        value = json.loads(
            text.decode(), parse_int=integer, object_pairs_hook=lambda pairs: dict(checked(pairs))
        )
        return repr(checked(value))
    except ValueError:
        return None


def test_damaged_text_is_read_as_python_reads_it():
    random, accepted = JsonRequests(2), 0
    for _ in range(RUNS):
        source = random.choice((random.text(random.value(2)), random.choice(SPELLINGS)))
        text = bytearray(random.damaged(source) if random.chance(0.5) else source, "utf-8")
        if text and random.chance(0.5):
            text[random.randrange(len(text))] = random.choice((random.randrange(256), *b"0e d"))
        try:
            result = compact(bytes(text))
        except CommandError:
            assert as_python_reads(text) is None, text
        else:
            assert repr(json.loads(result)) == as_python_reads(text), text
            assert compact(result) == result
            accepted += 1
    assert RUNS / 5 < accepted < RUNS * 4 / 5
