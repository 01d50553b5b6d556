"""Random requests for bitmaps."""

from __future__ import annotations

from tests.parity import draws as st
from tests.parity.compare import Command, joined, some
from tests.parity.drive import Family

KEYS = [b"a", b"\x00b\xff", b"c" * 300]

key = st.sampled_from(KEYS)
number = st.one_of(
    st.integers(-12, 90).map(lambda value: b"%d" % value),
    st.sampled_from(
        [b"x", b"", b"+1", b"1.5", b"9223372036854775807", b"-9223372036854775808", b"9223372036854775808"]
    ),
)
offset = st.one_of(
    st.integers(0, 130).map(lambda value: b"%d" % value),
    st.sampled_from([b"-1", b"x", b"#1", b"4294967296", b"9223372036854775807", b"9000", b"300001"]),
)
bit = st.sampled_from([b"0", b"1", b"0", b"1", b"0", b"1", b"2", b"-1", b"x"])
text = st.one_of(
    st.binary(max_size=12),
    st.sampled_from(
        [b"\xff" * 12, bytes(12), b"12", b"", b"\xff\xff\x7f", b"x" * 45, b"\xff" * 5000, bytes(30_000)]
    ),
)
unit = st.sampled_from([b"BYTE", b"bit", b"BIT", b"what"])

others = st.one_of(
    some(b"SET", key, text),
    some(b"SET", key, text, b"EX", b"1000"),
    some(b"DEL", key),
    some(b"LPUSH", key, b"element"),
    some(b"APPEND", key, text),
    some(b"INCR", key),
)
bits = st.one_of(
    some(b"SETBIT", key, offset, bit),
    some(b"GETBIT", key, offset),
    some(b"BITCOUNT", key),
    some(b"BITCOUNT", key, number),
    some(b"BITCOUNT", key, number, number),
    some(b"BITCOUNT", key, number, number, unit),
    some(b"BITCOUNT", key, number, number, unit, unit),
    some(b"BITPOS", key, bit),
    some(b"BITPOS", key, bit, number),
    some(b"BITPOS", key, bit, number, number),
    some(b"BITPOS", key, bit, number, number, unit),
    some(b"BITPOS", key, bit, number, number, unit, unit),
    some(b"BITOP", st.sampled_from([b"AND", b"or", b"XOR", b"NOT", b"NAND"]), key, key),
    some(b"BITOP", st.sampled_from([b"and", b"OR", b"xor", b"NOT"]), key, key, key),
)

field_type = st.one_of(
    st.integers(1, 63).map(lambda value: b"u%d" % value),
    st.integers(1, 64).map(lambda value: b"i%d" % value),
    st.sampled_from([b"u8", b"i8", b"i64", b"u63", b"u64", b"i65", b"i0", b"x8", b"u", b"i-1", b""]),
)
field_offset = st.one_of(
    st.integers(0, 130).map(lambda value: b"%d" % value),
    st.integers(0, 9).map(lambda value: b"#%d" % value),
    st.sampled_from([b"-1", b"#-1", b"x", b"#", b"4294967296", b"#9223372036854775807"]),
)
operand = st.one_of(
    number,
    st.integers(-(2**63), 2**63 - 1).map(lambda value: b"%d" % value),
    st.integers(-300, 300).map(lambda value: b"%d" % value),
)
valid_type = st.sampled_from([b"u1", b"u8", b"i8", b"i5", b"u13", b"i64", b"u63", b"i63"])
valid_offset = st.sampled_from([b"0", b"3", b"8", b"17", b"64", b"#0", b"#1", b"#2"])
valid_operand = st.one_of(
    st.integers(-(2**63), 2**63 - 1),
    st.sampled_from([-(2**63), -(2**63) + 100, 2**63 - 1, -1, 1, 128, -129, 255]),
).map(lambda value: b"%d" % value)
overflow = some(b"OVERFLOW", st.sampled_from([b"WRAP", b"sat", b"FAIL"]))


def operations(kind: st.Draws[bytes], where: st.Draws[bytes], value: st.Draws[bytes]) -> st.Draws[Command]:
    return st.one_of(
        some(st.sampled_from([b"GET", b"get"]), kind, where),
        some(b"SET", kind, where, value),
        some(b"INCRBY", kind, where, value),
        overflow,
    )


valid_operations = st.tuples(
    overflow, st.lists(operations(valid_type, valid_offset, valid_operand), min_size=1, max_size=5)
).map(lambda parts: [parts[0], *parts[1]])
any_operation = st.lists(
    st.one_of(
        operations(field_type, field_offset, operand), some(b"OVERFLOW", b"what"), some(b"SET", field_type)
    ),
    max_size=3,
)
fields = st.one_of(
    joined(some(b"BITFIELD", key), valid_operations),
    joined(some(b"BITFIELD", key), any_operation),
    joined(some(b"BITFIELD_RO", key), any_operation),
    joined(some(b"BITFIELD_RO", key), st.lists(some(b"GET", valid_type, valid_offset), max_size=3)),
)

FAMILY = Family(
    "bitcount bitfield bitfield_ro bitop bitpos getbit setbit",
    mixes=(st.one_of(bits, bits, others), st.one_of(fields, fields, others)),
    keys=KEYS,
    state=["GET KEY"],
)
