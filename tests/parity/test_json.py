"""Compares the replies to random JSON requests, and the resulting documents, with those of RedisJSON 2.8.

json_answers.txt has digests of that module's answers, so that the comparison also runs without it. To record
them again, set STARLING_MODULES_SERVER and STARLING_REWRITE=1.
"""

from __future__ import annotations

import json
import os
import re
import textwrap
from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from itertools import product
from pathlib import Path
from zlib import crc32

import pytest

from starling.cluster.session.session import Kind
from starling.cluster.spec.command import COMMANDS
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.json.document import Document
from starling.cluster.store.json.nodes import kind_of
from starling.cluster.store.json.path import Filter, parse_path
from starling.cluster.store.json.selection import select
from tests.parity.drive import COMMANDS_WANTED, FIRST_SEED
from tests.support.frames import Frame, parse_reply
from tests.support.json_requests import KEYS, SYNTAX, JsonRequests
from tests.support.local import Local
from tests.support.oracle import Oracle
from tests.support.peers import modules_program

RECORDING = Path(__file__).with_name("json_answers.txt")
RECORDED_REQUESTS = 4000


def with_sorted_maps(frame: Frame) -> Frame:
    items = [*map(with_sorted_maps, frame.children)]
    if frame.kind == b"%":
        items = [each for pair in sorted(zip(items[::2], items[1::2], strict=True)) for each in pair]
    return Frame(frame.kind, frame.text, tuple(items))


def answer(raw, argv: list[bytes]) -> tuple[object, bytes]:
    """Returns the reply, without what varies between runs of Redis, and the documents after it."""
    reply = with_sorted_maps(parse_reply(raw(*argv)))
    if reply.text.startswith(b"Error occurred on position"):
        reply = Frame(b"-", b"Error occurred on position")
    elif reply.kind == b"-":  # Redis mangles the characters beyond ASCII in an error.
        reply = Frame(b"-", re.sub(rb"[^ -~].*", b"", reply.text))
    elif argv[0] == b"JSON.GET" and len(argv) > 3 and reply.text.startswith(b"{"):
        reply = Frame(b"$", repr((len(reply.text), sorted(json.loads(reply.text).items()))).encode())
    return reply, raw("JSON.MGET", *KEYS, ".")


def misread_path(document: Document | None, command: bytes, path: bytes, moves_matches: bool) -> str:
    """Names the row of docs/reference/json.md by which RedisJSON 2.8 gets this path wrong, if any."""
    if b"\\" in path and command != b"JSON.GET":
        return "an escape in a name"
    if document is None or not COMMANDS[command.lower()].writes:
        return ""
    try:
        steps = parse_path(path).steps
    except CommandError:
        return ""
    filtered = (
        select(document, steps[: at + 1], False, True)
        for at, step in enumerate(steps)
        if type(step) is Filter
    )
    if any(isinstance(match.key, bytes) for matches in filtered for match in matches):
        return "a filter on an object's members"
    matches = select(document, steps, False, True)
    if command in (b"JSON.DEL", b"JSON.FORGET"):
        places = [match.location() for match in matches]
        texts = {
            each: "/".join(str(json.loads(key) if type(key) is bytes else key) for key in each)
            for each in places
        }
        pairs = ((a, b) for a in texts for b in texts if texts[b].startswith(texts[a]))
        if len(texts) < len(places) or any(b[: len(a)] != a for a, b in pairs):
            return "a deletion of similar paths"
    if moves_matches:
        kind = "array" if command.startswith(b"JSON.ARR") else ""
        places = {match.location() for match in matches if kind in kind_of(match.node)}
        if any(each[:end] in places for each in places for end in range(len(each))):
            return "matches inside each other"
    return ""


def difference_by_paths(local: Local, argv: list[bytes]) -> str:
    args = [arg for arg in argv[1:] if not arg.upper().startswith((b"FORMAT", b"EXPAND", b"STRING"))]
    pairs = zip(args[::3], args[1::3], strict=False) if argv[0] == b"JSON.MSET" else [(*args, b".", b".")[:2]]
    documents = {key: local.server.databases[0].get(key) for key in KEYS}
    # RedisJSON 2.8 mixes up names and positions if a value on the way to a match changes its kind.
    mixes = argv[0].endswith((b"SET", b"MERGE")) and any(re.search(rb'\[|"0"', each) for each in args[2::3])
    if mixes and args[0] in args[3::3]:
        return "matches inside each other"
    moves = mixes or argv[0] in (b"JSON.ARRINSERT", b"JSON.ARRPOP", b"JSON.ARRTRIM")
    return max(misread_path(documents.get(key), argv[0], path, moves) for key, path in pairs)


def starts_too_early(local: Local, argv: list[bytes]) -> bool:
    """Whether a path has an index before the start of an array, where RedisJSON finds the first element."""
    for key, path in product(set(KEYS).intersection(argv), argv[2:]):
        with suppress(CommandError):
            if (document := local.server.databases[0].get(key)) and re.search(rb"[\[, ]-\d", path):
                steps = parse_path(path).steps
                for end in range(1, len(steps) + 1):
                    found = [
                        select(document, steps[:end], each, True)
                        for each in (True, False)
                        if steps[end - 1] != ".."
                    ]
                    if len({tuple(match.location() for match in each) for each in found}) > 1:
                        return True
    return False


def difference_by_error(argv: list[bytes], reply: Frame) -> str:
    if argv[0] == b"JSON.STRAPPEND" and reply.text.startswith(b"WRONGTYPE") and not argv[-1].isascii():
        return "an error beyond ASCII"
    if reply.text.startswith(b"ERR wrong number") and (b"x" in argv or len(argv) > 5):
        return "two errors in one request"
    if reply.text in (b"ERR result is not a number", b"ERR index out of bounds"):
        return "an error at one of several matches" if re.search(rb"[*?:,]|\.\.", argv[2]) else ""
    return "integer overflow" if reply.text == b"ERR numeric overflow" else ""


def exchanges(seed: int, count: int, counts: Counter) -> Iterator[tuple[int, list[bytes], object]]:
    """Yields the protocol, the request and Starling's answer, for the requests that Redis must agree on.

    Any other request is undone.
    """
    local, requests = Local(), JsonRequests(seed)
    argv = [b"SET", b"{j}text", b"text"]
    while count:
        local.session.protocol = protocol = requests.choice((2, 3))
        before = local.call("JSON.MGET", *KEYS, ".")
        difference = difference_by_paths(local, argv)
        # Such a write must have RedisJSON's effect if it comes from a primary. A read is not compared.
        is_early = starts_too_early(local, argv)
        local.session.kind = Kind.PRIMARY if is_early else Kind.NORMAL
        reply, documents = answer(local.raw, argv)
        local.session.kind = Kind.NORMAL
        if difference := difference or difference_by_error(argv, reply):
            counts[difference] += 1
            for key, text in zip(KEYS, before, strict=True):
                local.call(*(("JSON.SET", key, "$", text) if text else ("DEL", key)))
        else:
            counts[argv[0].decode(), reply.kind != b"-"] += 1
            count -= 1
            yield (
                protocol,
                argv,
                None if is_early and not COMMANDS[argv[0].lower()].writes else (reply, documents),
            )
        argv = requests.request()


def digest(answered: object) -> str:
    return f"{crc32(repr(answered).encode()) & 0xFFFFFF:06x}"


def compare(oracle: Oracle, seed: int, count: int, counts: Counter) -> list[str]:
    """Returns the digests of the server's answers."""
    oracle.raw("FLUSHALL")
    digests, before = [], b""
    for protocol, argv, ours in exchanges(seed, count, counts):
        theirs = answer(oracle.connection(protocol).raw, argv)
        assert ours in (theirs, None), f"seed {seed}: {argv} in RESP{protocol}, after {before}"
        digests.append(digest(theirs))
        before = theirs[1]
    return digests


@pytest.mark.modules
@pytest.mark.timeout(3600)
def test_random_requests_agree_with_the_module(tmp_path):
    counts = Counter()
    with Oracle(tmp_path, modules_program()) as oracle:
        if os.environ.get("STARLING_REWRITE"):
            digests = compare(oracle, 0, RECORDED_REQUESTS, Counter())
            RECORDING.write_text(textwrap.fill(" ".join(digests), 110) + "\n")
        for batch in range(0, COMMANDS_WANTED, 2000):
            compare(oracle, FIRST_SEED + batch, 2000, counts)
    print(counts)


@pytest.mark.both_builds
def test_random_requests_agree_with_the_recorded_answers():
    counts, recorded = Counter(), RECORDING.read_text().split()
    for (_, argv, ours), theirs in zip(exchanges(0, RECORDED_REQUESTS, counts), recorded, strict=True):
        assert ours is None or digest(ours) == theirs, (argv, ours)
    assert all(counts[f"JSON.{name}", True] > 30 for name in SYNTAX)
