"""Random requests for HyperLogLogs."""

from __future__ import annotations

from starling.cluster.store.values import hyperloglog
from tests.parity import draws as st
from tests.parity.compare import joined, some
from tests.parity.drive import Family, config

KEYS = [b"a", b"b", b"c"]

key = st.sampled_from(KEYS)
element = st.one_of(st.binary(max_size=20), st.integers(0, 400).map(lambda value: b"%d" % value))
elements = st.lists(st.tuples(element), max_size=30)


def sketch_of(*shown: bytes, dense: bool = False) -> bytes:
    made = hyperloglog.new_sketch()
    if dense:
        hyperloglog.to_dense(made)
    for each in shown:
        hyperloglog.add(made, each, 3000)
    return bytes(made)


ENDS = hyperloglog.new_sketch()[:16]
corrupt = st.one_of(
    st.binary(max_size=30),
    # The final byte completes a two-byte opcode. Redis would otherwise access memory beyond the value.
    st.binary(max_size=6).map(lambda tail: bytes(ENDS) + tail + b"\0"),
    st.binary(max_size=6).map(lambda tail: sketch_of(b"x", b"y") + tail + b"\0"),
    st.sampled_from([b"12", sketch_of()[:-2], sketch_of(b"x", dense=True)[:-1], sketch_of(b"x", dense=True)]),
)

commands = st.one_of(
    joined(some(b"PFADD", key), elements),
    joined(some(b"PFADD", key), elements),
    some(b"PFCOUNT", key),
    some(b"PFCOUNT", key, key),
    some(b"PFMERGE", key, key),
    some(b"PFMERGE", key, key, key),
    some(b"PFMERGE", key),
    some(b"PFDEBUG", st.sampled_from([b"GETREG", b"decode", b"ENCODING", b"TODENSE", b"what"]), key),
    some(b"DEL", key),
    some(b"EXPIRE", key, b"1000"),
    some(b"LPUSH", b"list", b"element"),
    some(st.sampled_from([b"PFADD", b"PFCOUNT", b"PFMERGE"]), b"list", key),
)
broken = st.one_of(
    commands,
    some(b"SET", key, corrupt),
    some(b"SET", key, corrupt),
    some(b"SETRANGE", key, st.integers(0, 16).map(lambda value: b"%d" % value), st.binary(max_size=1)),
)

FAMILY = Family(
    "pfadd pfcount pfdebug pfmerge",
    mixes=(commands, commands, broken),
    keys=KEYS,
    options=config(hll_sparse_max_bytes=("3000", "120")),
    state=["GET KEY"],
)
