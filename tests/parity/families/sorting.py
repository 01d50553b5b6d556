"""Random requests for SORT."""

from __future__ import annotations

from tests.parity import draws as st
from tests.parity.compare import Command, joined, some
from tests.parity.compare import same as same_reply
from tests.parity.drive import Family
from tests.support.frames import Frame

KEYS = [b"list", b"set", b"zset", b"made"]

collection = st.sampled_from([b"list", b"list", b"set", b"zset", b"none", b"text", b"made"])
number = st.one_of(
    st.integers(-30, 30).map(lambda value: b"%d" % value), st.sampled_from([b"1.5", b"-0.5", b"inf", b"1e3"])
)
element = st.one_of(
    number,
    number,
    number,
    st.sampled_from([b"", b"x", b" 7", b"nan", b"ab", b"a", b"0x10", b"q\0z"]),
)
pattern = st.sampled_from(
    [b"w_*", b"h_*->f", b"h_*->", b"*", b"w_1", b"#", b"no", b"n_*", b"*_*", b"->*", b"h_*->no"]
)
numbers = st.lists(st.tuples(number), min_size=1, max_size=6)
elements = st.lists(st.tuples(element), min_size=1, max_size=6)
scored = st.lists(st.tuples(number, element), min_size=1, max_size=4)
bound = st.sampled_from([b"0", b"1", b"2", b"-1", b"100", b"9223372036854775807", b"-9223372036854775808"])
key_of_element = st.integers(-30, 30)

fillings = st.one_of(
    joined(some(b"RPUSH", b"list"), numbers),
    joined(some(b"RPUSH", b"list"), elements),
    joined(some(b"SADD", b"set"), numbers),
    joined(some(b"SADD", b"set"), elements),
    joined(some(b"ZADD", b"zset"), scored),
    some(b"SET", key_of_element.map(lambda value: b"w_%d" % value), element),
    some(b"SET", key_of_element.map(lambda value: b"w_%d" % value), number),
    some(b"HSET", key_of_element.map(lambda value: b"h_%d" % value), b"f", number),
    some(b"SET", b"text", b"text"),
    some(b"DEL", collection),
)
options = st.lists(
    st.one_of(
        some(st.sampled_from([b"ASC", b"desc", b"ALPHA", b"alpha"])),
        some(b"LIMIT", bound, bound),
        some(b"BY", pattern),
        some(b"GET", pattern),
        some(b"get", pattern),
        some(b"STORE", b"made"),
        some(st.sampled_from([b"LIMIT", b"BY", b"what", b"STORE"])),
        some(b"LIMIT", b"x", b"1"),
    ),
    max_size=4,
)


def determined(command: Command) -> Command:
    """Replaces STORE with GET in a SORT command whose result order is unspecified, so that Starling and
    redis-server cannot end up with different data.
    """
    if ties_by_chance(command):
        return tuple(b"GET" if element == b"STORE" else element for element in command)
    return command


def ties_by_chance(command: Command) -> bool:
    """Returns whether the command is a SORT BY with ALPHA, whose ties Redis leaves in unspecified order."""
    args = [arg.upper() for arg in command]
    return b"ALPHA" in args and b"BY" in args


commands = st.one_of(
    fillings,
    fillings,
    joined(some(b"SORT", collection), options).map(determined),
    joined(some(b"SORT", collection), options).map(determined),
    joined(some(b"SORT_RO", collection), options),
)


def same(command: Command, ours: Frame, theirs: Frame) -> bool:
    """Returns whether two replies match. If SORT's order is unspecified (a set with BY, or BY with ALPHA),
    only the reply's type and length are compared.
    """
    elements = [element.upper() for element in command]
    by_chance = (command[1:2] == (b"set",) and b"BY" in elements) or ties_by_chance(command)
    if elements[0].startswith(b"SORT") and by_chance:
        return (ours.kind, ours.text) == (theirs.kind, theirs.text)
    return same_reply(command, ours, theirs)


FAMILY = Family("sort sort_ro", mixes=(commands,), keys=KEYS, state=["LRANGE KEY 0 -1"], same=same)
