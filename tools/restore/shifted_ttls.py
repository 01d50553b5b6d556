"""Implements `starling restore --shift-ttls`, which moves all expiry times by the age of their file."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from functools import partial
from itertools import groupby, islice

from starling.protocol.rdb.errors import UnsupportedKey
from starling.protocol.rdb.file_records import KeyRecord
from starling.protocol.rdb.records import HashRecord
from starling.tools.lib.archives.catalog import show_time
from starling.tools.lib.bulk.reading.inputs import Inputs
from starling.tools.lib.bulk.writing.passes import BATCH_KEYS
from starling.tools.lib.bulk.writing.router import Request, Router
from starling.tools.lib.bulk.writing.target import Target
from starling.tools.lib.bulk.writing.values import EXPIRY_SLACK_MS
from starling.tools.lib.console.output import say
from starling.tools.lib.nodes.layout import Nodes
from starling.tools.lib.nodes.retry import await_target


def shift_ttls(inputs: Inputs, nodes: Nodes, target: Target, *, may_continue: bool) -> None:
    """With `may_continue`, it keeps the shift of an earlier run, whose keys would otherwise be conflicts."""
    for file in inputs.files:
        file.rdb.relaxed = target.accepts_unknown_rdb
        file.check()
        file.point_ms = file.time_ms()
    start_ms = 0
    if may_continue and await_target(target.count_keys):
        with closing(await_target(partial(Router, nodes, say))) as router:
            start_ms = _earlier_start_ms(inputs, router, target)
    if start_ms:
        say(f"The TTLs count from {show_time(start_ms)}, as on the target; --replace counts from now.")
    start_ms = start_ms or target.now_ms()
    for file in inputs.files:
        file.shift_ms = start_ms - file.point_ms


def _earlier_start_ms(inputs: Inputs, router: Router, target: Target) -> int:
    """Returns when an earlier run began, judging by the first expiry that the target has too, or 0."""
    for database, group in groupby(_expiries(inputs), lambda each: each[0]):
        while batch := [*islice(group, BATCH_KEYS)]:
            _, slots, requests, ttls_ms, times_ms = zip(*batch, strict=True)
            replies = router.start(database, [*slots], requests)()
            for reply, ttl_ms, time_ms in zip(replies, ttls_ms, times_ms, strict=True):
                found_ms = reply[0] if isinstance(reply, list) else reply
                if isinstance(found_ms, int) and found_ms > 0:
                    # A target that has the original expiry has had no such run.
                    start_ms = found_ms - ttl_ms
                    return start_ms if time_ms < start_ms <= target.now_ms() + EXPIRY_SLACK_MS else 0
    return 0


def _expiries(inputs: Inputs) -> Iterator[tuple[int, int, Request, int, int]]:
    """Yields the database, the slot, the request that reads an expiry, its TTL, and the time of its file."""
    for slot, key in inputs.selected_keys(iter(())):
        if isinstance(key, UnsupportedKey):
            continue
        time_ms = inputs.current.point_ms
        if key.expire_ms:
            yield key.database, slot, (b"PEXPIRETIME", key.key), key.expire_ms - time_ms, time_ms
            continue
        for piece in [key.record] if isinstance(key, KeyRecord) else key.pieces():
            if isinstance(piece, HashRecord) and piece.expiries:
                at_ms, name = max((at_ms, name) for name, at_ms in piece.expiries.items())
                yield (
                    key.database,
                    slot,
                    (b"HPEXPIRETIME", key.key, b"FIELDS", 1, name),
                    at_ms - time_ms,
                    time_ms,
                )
