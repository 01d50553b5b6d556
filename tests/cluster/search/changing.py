"""Random changes of indexed keys, and a check of the indexes against a plain scan."""

from __future__ import annotations

import json
import struct
from random import Random

from starling.protocol.resp.types import ErrorReply

WORDS = ("red", "green", "blue")
POINTS = ("10,10", "20,20")
_TYPES = {
    "tag": "TAG INDEXMISSING SORTABLE",
    "text": "TEXT",
    "n": "NUMERIC",
    "at": "GEO",
    "v": "VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2",
}
DEFINITIONS = [
    "FT.CREATE hash PREFIX 2 a: a:1 SCHEMA " + " ".join(f"{name} {kind}" for name, kind in _TYPES.items()),
    "FT.CREATE json ON JSON PREFIX 1 a: SCHEMA "
    + " ".join(f"$.{name} AS {name} {kind}" for name, kind in _TYPES.items()),
]
_ONE = struct.pack("<f", 1)

_USUAL = (
    *["HSET {key} tag {word} text {word} n {n} at {point} other {n}", "JSON.SET {key} $ {document}"] * 4,
    "HSET {key} v {vector}", "HSET {key} n {word}", "HSET {key} other {padding}", "HSETNX {key} tag {word}",
    "HMSET {key} text {word}", "HINCRBY {key} n 1", "HINCRBYFLOAT {key} n -1", "HDEL {key} {field} other",
    "HGETDEL {key} FIELDS 1 {field}", "HGETEX {key} PX {ms} FIELDS 1 {field}", "HGETALL {key}",
    "HSETEX {key} PX {ms} FIELDS 1 tag {word}", "HPEXPIRE {key} {ms} FIELDS 2 {field} other",
    "HPEXPIRE {key} {ms} FIELDS 6 tag text n at v other", "HPERSIST {key} FIELDS 1 {field}",
    'JSON.SET {key} $.tag "{word}"', 'JSON.SET {key} $.n "{word}"', 'JSON.SET {key} $.other "{padding}"',
    'JSON.MERGE {key} $ {{"text":"{word}","at":null}}', "JSON.MSET {key} $.n {n} {other} $.n {n}",
    "JSON.MSET {key} $.n {n} {other} $ {document}", "JSON.NUMINCRBY {key} $.n 1", "JSON.DEL {key} $.{field}",
    'JSON.STRAPPEND {key} $.tag "x"', "JSON.ARRAPPEND {key} $.v 1", "JSON.ARRTRIM {key} $.v 0 0",
    "JSON.CLEAR {key}", "JSON.DEL {key}", "DEL {key} {other}", "UNLINK {key}", "SET {key} text PX {ms}",
    "SUNIONSTORE {key} none", "PEXPIRE {key} {ms}", "PERSIST {key}", "RENAME {key} {other}",
    "RENAMENX {key} {other}", "COPY {key} {other} REPLACE", "MOVE {key} 1",
    "EVAL redis.call('RESTORE',KEYS[2],0,redis.call('DUMP',KEYS[1]),'REPLACE') 2 {key} {other}",
    "EVAL redis.call('SELECT',1);redis.call('MOVE',KEYS[1],0) 1 {key}",
)  # fmt: skip


def define(call) -> None:
    for line in DEFINITIONS:
        assert call(*line.split()) == b"OK"


def random_write(random: Random, keys: int) -> list[bytes]:
    word, n, point = random.choice(WORDS), random.randrange(4), random.choice(POINTS)
    document = {"tag": word, "text": random.choice(WORDS), "n": n, "at": point, "v": [n]}
    key, other = (f"{random.choice('aaaab')}:{random.randrange(keys)}" for _ in range(2))
    values = {"key": key, "other": other, "word": word, "n": n, "point": point, "padding": "x" * 9000}
    values |= {"field": random.choice([*_TYPES]), "ms": random.randrange(1, 300)}
    values |= {"document": json.dumps(document), "vector": struct.pack("<f", n).decode("latin-1")}
    return [part.format(**values).encode("latin-1") for part in random.choice(_USUAL).split()]


def fields_of(value: dict | list | bytes) -> dict:
    """Converts the reply of HGETALL or JSON.GET."""
    if isinstance(value, bytes):
        return json.loads(value)
    pairs = value.items() if isinstance(value, dict) else zip(value[::2], value[1::2], strict=True)
    fields = {name.decode(): text.decode("latin-1") for name, text in pairs}
    if "v" in fields:
        fields["v"] = [*struct.unpack("<f", fields["v"].encode("latin-1"))]
    if "n" in fields and fields["n"] not in WORDS:
        fields["n"] = int(fields["n"])
    return fields


def scanned(call, index: str) -> dict[bytes, dict]:
    """Returns the documents that an index must have."""
    documents = {}
    for key in call("KEYS", "a:*"):
        value = call("HGETALL" if index == "hash" else "JSON.GET", key)
        if value and not isinstance(value, ErrorReply):
            fields = fields_of(value)
            if fields.get("n") not in WORDS and len(fields.get("v", [0])) == 1:
                documents[key] = fields
    return documents


QUERIES = {
    "*": lambda _: True,
    "@tag:{red}": lambda fields: fields.get("tag") == "red",
    "ismissing(@tag)": lambda fields: "tag" not in fields,
    "-@text:green": lambda fields: fields.get("text") != "green",
    "@n:[1 2]": lambda fields: fields.get("n") in (1, 2),
    "@at:[10 10 1 km]": lambda fields: fields.get("at") == "10,10",
    "@v:[VECTOR_RANGE 0.5 $one]": lambda fields: fields.get("v") == [1],
}
OPTIONS = [b"PARAMS", b"2", b"one", _ONE, b"DIALECT", b"2"]


def check(call) -> int:
    """Returns the number of documents. The queries come first, because a scan deletes expired data."""
    found = {
        (index, query): call("FT.SEARCH", index, query, "NOCONTENT", "LIMIT", 0, 9999, *OPTIONS)
        for index in ("hash", "json")
        for query in QUERIES
    }
    documents = {index: scanned(call, index) for index in ("hash", "json")}
    for (index, query), reply in found.items():
        wanted = sorted(key for key, fields in documents[index].items() if QUERIES[query](fields))
        assert isinstance(reply, list), reply
        assert (reply[0], sorted(reply[1:])) == (len(wanted), wanted), (index, query)
    return sum(map(len, documents.values()))
