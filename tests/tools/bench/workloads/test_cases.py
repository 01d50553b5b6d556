"""Tests that every data command has a row, and that every row does its work and leaves the data steady."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from contextlib import closing
from dataclasses import replace
from itertools import chain
from typing import Any

import hiredis
import pytest

import starling.cluster.commands  # noqa: F401 - importing it registers all commands
from starling.cluster.spec.command import COMMANDS as SPECS
from starling.cluster.spec.command import CommandSpec
from starling.tools.bench.harness.servers import STARLING, Program
from starling.tools.bench.workloads.cases import PIPELINE, Batches, Case
from starling.tools.bench.workloads.catalog import row_ids
from starling.tools.bench.workloads.commands import COMMANDS, SCRIPTS
from starling.tools.bench.workloads.connections import Chunk, RejectedError
from starling.tools.bench.workloads.cpu import batches_of, prepared
from starling.tools.bench.workloads.documents import CASES as DOCUMENTS
from starling.tools.bench.workloads.flat_forms import FORMS
from starling.tools.bench.workloads.lua_library import LIBRARY
from starling.tools.bench.workloads.mixes import MIXES
from starling.tools.bench.workloads.targets import Target, fresh_targets, load
from starling.tools.bench.workloads.types import TYPES
from starling.tools.lib.client.connection import info
from tests.parity.drive import DATA_GROUPS
from tests.support.peers import NEWEST, peer_program

pytestmark = [pytest.mark.slow, pytest.mark.xdist_group("workloads")]

KEY_GROUPS = DATA_GROUPS - {"pubsub", "transactions"}
WITHOUT_A_ROW = {
    "migrate": "its time is a round trip to another node, which the slots section measures",
    "restore-asking": "only MIGRATE sends it",
    "wait": "it waits for replicas",
    "waitaof": "it waits for the disk",
    "pfdebug": "it is for testing Redis",
    "pfselftest": "it is for testing Redis",
    "ssubscribe": "its key is a channel",
    "sunsubscribe": "its key is a channel",
}
NEWER_THAN_THE_PEERS = {"lmovem", "blmovem", "sunioncard", "sdiffcard"}
NEWER_THAN_THE_PEERS |= {"ft.sugadd", "ft.sugget", "ft.suglen", "ft.sugdel"}  # The peers have no modules.
DECLARED = [case for each in TYPES.values() for case in each.CASES]
LENGTH = {b"hash": "HLEN", b"list": "LLEN", b"set": "SCARD", b"zset": "ZCARD"}
LENGTH[b"stream"] = "XLEN"


def spec_of(case: Case) -> CommandSpec:
    """Returns the command that a row is named after."""
    name, _, subcommand = case.id.partition(":")[0].encode().partition(b"-")
    return SPECS[name].subcommands[subcommand] if subcommand else SPECS[name]


def test_every_data_command_has_a_row() -> None:
    specs = [each for spec in SPECS.values() for each in (spec, *spec.subcommands.values()) if each.handler]
    data = {spec.name for spec in specs if spec.group in KEY_GROUPS or spec.key_specs}
    missing = data - {spec_of(case).name for case in (*COMMANDS, *DOCUMENTS, *DECLARED)}
    assert {name for name in missing if not name.endswith("|help")} == set(WITHOUT_A_ROW)


def test_rows_send_the_command_that_they_are_named_after() -> None:
    for case in (*COMMANDS, *DOCUMENTS, *DECLARED):
        name = spec_of(case).name.upper().replace("|", " ")
        assert any(f"{each.strip()} ".startswith(f"{name} ") for each in case.request.split(";")), case.id


def test_row_ids_are_unique() -> None:
    counts = Counter(row_id for ids in row_ids().values() for row_id in ids)
    assert [row_id for row_id, count in counts.items() if count > 1] == []


def decoded(chunks: list[Chunk]) -> list[list[bytes]]:
    reader = hiredis.Reader()
    reader.feed(b"".join(chunk.data for chunk in chunks))
    return list(iter(reader.gets, False))


def test_requests_vary_in_size_and_never_share_an_element() -> None:
    (case,) = [case for case in COMMANDS if case.id == "hset:large"]
    batches = Batches(case, {}).make(6000)
    requests = decoded(batches[0].timed)
    assert sum(chunk.requests for batch in batches for chunk in batch.timed) == 6000
    assert {chunk.requests for chunk in batches[0].timed[:-1]} == {PIPELINE}
    assert len({(key, field) for _, key, field, _ in requests}) == len(requests)
    assert all(len({len(request[position]) for request in requests}) >= 5 for position in (1, 2, 3))


@pytest.mark.parametrize("case", MIXES, ids=lambda case: case.id)
def test_mixes_are_skewed(case: Case) -> None:
    requests = decoded(Batches(case, {}).make(2000)[0].timed)
    keys = Counter(request[1] for request in requests if len(request) > 1)
    assert keys[case.data.key(0)] > 4 * keys[case.data.key(19)]


def shrunk(case: Case) -> Case:
    """Returns a case with little data, in which large collections are still too large to be packed."""
    data = case.data
    keys, size = min(data.keys, 16 if data.size <= 10 else 2), min(data.size, 130)
    value_bytes = (min(data.value_bytes[0], 100), min(data.value_bytes[1], 400))
    return replace(case, data=replace(data, keys=keys, size=size, value_bytes=value_bytes))


def has_content(reply: Any) -> bool:
    """Whether a reply says that something was found. The codes for a missing key or TTL are negative."""
    assert not isinstance(reply, hiredis.ReplyError)
    if isinstance(reply, list):
        is_scan = len(reply) == 2 and isinstance(reply[0], bytes) and isinstance(reply[1], list)
        return any([has_content(each) for each in reply[is_scan:]])  # noqa: C419 - each is checked for errors
    return reply > 0 if isinstance(reply, int) else bool(reply) and reply != b"[]"


def state(target: Target, *, with_content: bool) -> object:
    """Returns each key's type, length and pending entries, and optionally a digest of all data."""
    client = target.client
    keys = sorted(client.call("KEYS", "*"))
    kinds = dict(zip(keys, client.call_all([("TYPE", key) for key in keys]), strict=True))
    if with_content:
        groups = client.call_all([("XINFO", "GROUPS", key) for key in keys if kinds[key] == b"stream"])
        return client.call("DEBUG", "DIGEST"), [(group[1], group[5]) for each in groups for group in each]
    return kinds, client.call_all([(LENGTH[kinds[key]], key) for key in keys if kinds[key] in LENGTH])


def problem(case: Case, target: Target) -> str:
    """Plays a row twice, and returns what is wrong with it, or "". Raises RejectedError."""
    if not load([target], case.data):
        raise RejectedError("the data set was rejected")
    target.data, before = None, state(target, with_content=not case.alters)
    batches, replies, changes = batches_of(case, [target]), [], []

    def read(received: Iterator[list[Any]]) -> None:
        changes.append(-int(info(target.client, "persistence")["rdb_changes_since_last_save"]))
        replies.extend(reply for pipeline in received for reply in pipeline)
        changes.append(int(info(target.client, "persistence")["rdb_changes_since_last_save"]))

    with prepared(case, target) as player:
        player.play([*batches.make(8), *batches.make(8)], read)
    if state(target, with_content=not case.alters) != before:
        return "the data has changed"
    target.data = None if case.alters else case.data
    found = sum(map(has_content, replies))
    if case.misses:
        return ""
    if case.id.startswith("script:") or (not case.id.startswith("library:") and spec_of(case).writes):
        return "" if sum(changes) >= 12 else f"16 requests made {sum(changes)} changes"
    return "" if found >= 12 else f"only {found} of 16 requests found something"


def problems(target: Target, *, standalone: bool = False) -> dict[str, str]:
    cases = [shrunk(case) for case in (*COMMANDS, *SCRIPTS, *LIBRARY) if case.data.standalone == standalone]
    found = {}
    for case in sorted(cases, key=lambda case: repr(case.data)):
        try:
            found[case.id] = problem(case, target)
        except RejectedError as error:
            found[case.id] = f"rejected: {error}"
    return {row_id: text for row_id, text in found.items() if text}


def test_every_row_works_and_leaves_the_data_steady(node: Target) -> None:
    assert problems(node) == {}
    with closing(fresh_targets([STARLING], 1, standalone=True)) as started:
        assert problems(next(started)[0], standalone=True) == {}


def test_every_module_row_works_and_leaves_the_data_steady(node: Target) -> None:
    cases = *DOCUMENTS, *DECLARED
    assert {case.id: text for case in cases if (text := problem(shrunk(case), node))} == {}


def test_every_flat_form_is_accepted(node: Target) -> None:
    for case in FORMS:
        data = replace(case.data, size=1 if case.data.kind == "string" else 130)
        assert load([node], data)
        node.data = None
        with prepared(case, node) as player:
            player.play(batches_of(replace(case, data=data), [node]).make(2))


def test_every_row_works_on_a_peer() -> None:
    with closing(fresh_targets([Program(peer, (peer_program(peer),)) for peer in NEWEST], 1)) as started:
        redis, valkey = map(problems, next(started))
    assert {row: text for row, text in (redis | valkey).items() if not text.startswith("rejected")} == {}
    assert {row.partition(":")[0] for row in redis.keys() & valkey.keys()} == NEWER_THAN_THE_PEERS


def test_rows_that_do_no_work_or_drift_are_noticed(node: Target) -> None:
    data = shrunk(next(case for case in COMMANDS if case.id == "lpop:small")).data
    assert problem(Case("lpop", "LPOP $tmp", data=data), node) == "16 requests made 0 changes"
    assert problem(Case("lindex", "LINDEX $key 99", data=data), node).startswith("only 0 of 16")
    assert problem(Case("lpop", "LPOP $key", data=data), node) == "the data has changed"
    assert problem(Case("lpush", "LPUSH $key x", data=data, alters=True), node) == "the data has changed"


@pytest.mark.parametrize("case", MIXES, ids=lambda case: case.id)
def test_mixes_find_their_data_and_stay_bounded(node: Target, case: Case) -> None:
    case = replace(
        case, data=replace(case.data, keys=min(case.data.keys // 10, 1000), size=case.data.size % 990)
    )
    load([node], case.data)
    node.data, replies = None, []
    node.client.call("CONFIG", "RESETSTAT")
    with prepared(case, node) as player:
        player.play(Batches(case, {}).make(1500), lambda received: replies.extend(chain(*received)))
    stats = info(node.client, "stats")
    assert sum(map(has_content, replies)) > len(replies) / 2
    assert int(stats["keyspace_hits"]) > int(stats["keyspace_misses"])
    assert (int(stats["evicted_keys"]) > 0) == case.evicts
    assert node.client.call("DBSIZE") <= 3 * case.data.keys
