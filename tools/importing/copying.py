"""Brings the data of the source's shards to the target: first their snapshots, and then their streams."""

from __future__ import annotations

import math
import re
import time
from collections.abc import Callable, Iterable, Mapping
from contextlib import closing
from functools import partial
from typing import Any, NamedTuple

from rich.filesize import decimal

from starling.protocol.keyslot import key_slot
from starling.protocol.rdb.errors import UnsupportedKey, quote_key
from starling.protocol.search_definitions import REDIS_MODULE_TYPE
from starling.tools.importing.chunked_filters import ChunkedFilters
from starling.tools.importing.counters import Counters
from starling.tools.importing.indexes import IndexCopy
from starling.tools.importing.options import ImportOptions
from starling.tools.importing.routing import StreamRouter
from starling.tools.importing.skipped_keys import SkippedKeys, can_be_skipped
from starling.tools.importing.source import Source, SourceUnavailableError
from starling.tools.importing.target import ImportTarget
from starling.tools.importing.writer import Writers
from starling.tools.lib.bulk.indexes.definitions import Requests, accepted, leave_out
from starling.tools.lib.bulk.indexes.redisearch import RedisIndexes
from starling.tools.lib.bulk.reading.feed import Feed
from starling.tools.lib.bulk.reading.inputs import InputFile, Inputs
from starling.tools.lib.bulk.reading.snapshot import Position
from starling.tools.lib.bulk.writing.passes import Passes
from starling.tools.lib.bulk.writing.survey import Survey
from starling.tools.lib.bulk.writing.target import Target
from starling.tools.lib.client.connection import Client, info, show
from starling.tools.lib.console.output import out, say
from starling.tools.lib.console.stages import Stage
from starling.tools.lib.console.units import counted
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.keyspace import missing_database
from starling.tools.lib.nodes.preflight import DeniedError, denials, require_size
from starling.tools.lib.nodes.spread import hashes_in

_CAUGHT_UP_S = 0.2
_ROUNDS_WITHOUT_GAIN = 10
_SLOW_ROUND_S = 1.5


class FrozenTarget(Target):
    """A target on which nothing expires. The source may extend or remove a TTL later in its stream."""

    def now_ms(self) -> int:
        return 0


class Snapshots(NamedTuple):
    feeds: dict[frozenset[int], Feed]
    inputs: Inputs
    survey: Survey
    target: FrozenTarget


class Copy:
    """The source puts a feed for the slots of each of its shards into `feeds`, and may replace it later."""

    def __init__(self, source: Source, target: ImportTarget, options: ImportOptions) -> None:
        self.feeds: dict[frozenset[int], Feed] = {}
        self.indexes = IndexCopy(skips=options.skip_unsupported)
        self.skipped = SkippedKeys(source.spread)
        self._target, self._database, self._spread = target, options.database, source.spread
        self._counters: dict[frozenset[int], Counters] = {}
        self._filters = ChunkedFilters()
        self._began_s = time.monotonic()
        self._last_database = 0
        """The highest one that the target is known to have."""
        self._blame, self._forwards_functions = source.blamed, source.streams_functions

    def close(self) -> None:
        for feed in self.feeds.values():
            feed.close()

    def describe_lag(self) -> str:
        return "lag " + ", ".join(
            f"{decimal(each.lag_bytes)} ({show(each.address)})" for each in self.feeds.values()
        )

    def _pass(self, name: str, inputs: Inputs) -> Stage:
        stage = Stage(out, name, inputs.total_bytes)
        stage.done_bytes = lambda: inputs.done_bytes
        stage.detail = lambda: f"{decimal(inputs.done_bytes)}, {self.describe_lag()}"
        return stage

    def receive(self) -> Snapshots | None:
        """Waits for any snapshots that are yet to be copied, and checks that the target can hold them."""
        feeds = {slots: feed for slots, feed in self.feeds.items() if not feed.is_snapshot_released}
        if not feeds:
            return None
        with Stage(out, "receiving the snapshot") as stage, self._blame():
            stage.done_bytes = lambda: sum(feed.snapshot_bytes for feed in feeds.values())
            inputs = Inputs([feed.await_snapshot() for feed in feeds.values()], self._database)
        for file, slots in zip(inputs.files, feeds, strict=True):
            file.owned, file.spread = slots, self._spread
        self._target.shards()
        target = FrozenTarget(self._target.nodes)
        survey = Survey(inputs, target)
        with self._pass("checking", inputs) as stage:
            survey.run(stage)
        if inputs.stray_key is not None:
            file, key = inputs.stray_key
            raise AdminError(
                f"{show(feeds[file.slots].address)} has the key {quote_key(key)}, but does not own its slot. "
                "Let any reshard of the source finish. If the key stays, see 'Stray keys' in the import's "
                "reference (docs/reference/import.md)"
            )
        self._skip_unsupported(survey, inputs)
        self._check(survey, target)
        skipped = {name for file in inputs.files for name in file.rdb.skipped_modules}
        for file in inputs.files:
            if self._decides_indexes(file.slots):
                survey.indexes = self._check_indexes(feeds[file.slots], file, survey.indexes)
        if modules := sorted(skipped - {REDIS_MODULE_TYPE}):
            say(f"Skipping module data that belongs to no key: {', '.join(modules)}.")
        return Snapshots(feeds, inputs, survey, target)

    def _decides_indexes(self, slots: frozenset[int]) -> bool:
        """The owner of slot 0 has every change of the search indexes, which cover only database 0."""
        return 0 in slots and not self._database

    def _check_indexes(self, feed: Feed, file: InputFile, requests: Requests) -> Requests:
        """Returns the definitions to copy. `requests` are those that Starling has saved in the snapshots."""
        if file.rdb.index_strings.found:
            with self._blame(), closing(Client(feed.address, feed.access)) as client:
                found = RedisIndexes(client, file.rdb.index_strings)
            if found.is_denied:  # A source that becomes a replica would lose the only definitions.
                raise AdminError("; ".join(found.gaps))
            leave_out(found.gaps, skips=self.indexes.skips)
            requests = found.requests
        return accepted(self._target.primaries()[0], requests, skips=self.indexes.skips)

    def _skip_unsupported(self, survey: Survey, inputs: Inputs) -> None:
        self.skipped.forget(frozenset().union(*(file.slots for file in inputs.files)))
        if not survey.unsupported.count:
            return
        what = f"{counted(survey.unsupported.count, 'key')}: {survey.unsupported}"
        if not self.indexes.skips:
            raise AdminError(f"the target cannot hold {what}. Pass --skip-unsupported to import the rest")
        keys = (key for _, key in inputs.all_keys() if self._database in (None, key.database))
        names = {
            (it.database, it.key)
            for it in keys
            if type(it) is UnsupportedKey and can_be_skipped(it.type_name)
        }
        if len(names) < survey.unsupported.count:
            raise AdminError(f"the target can neither hold nor skip {what}")
        self.skipped.names |= names
        say(f"warning: skipping {what}")

    def report_skipped(self, *, is_source_replaced: bool) -> None:
        """A source that becomes a replica loses the skipped keys, so they are saved once it is closed."""
        if (found := self.skipped.findings()).count:
            say(f"warning: the target lacks {counted(found.count, 'key')} of unsupported types: {found}.")
            if is_source_replaced:
                (feed,) = self.feeds.values()
                with self._blame(), closing(Client(feed.address, feed.access)) as source:
                    if denied := denials(source, ["DUMP", "PEXPIRETIME"]):
                        raise AdminError(f"cannot save the skipped keys: the source {denied[0]}")
                    path = self.skipped.save(source)
                say(f"The source loses them too. Keep the file {path}, which `redis-cli --pipe` can load.")

    def _check(self, survey: Survey, target: FrozenTarget) -> None:
        if survey.unfit.count:
            raise AdminError(f"the target cannot hold {counted(survey.unfit.count, 'key')}: {survey.unfit}")
        if survey.split_rules.count:
            raise AdminError(survey.describe_split_rules())
        self._require_database(max(survey.keys, default=0))
        target.require_memory(target.layout, survey.slot_bytes)
        for primary in self._target.primaries():
            require_size(primary, survey.largest_bytes)
            for denial in denials(primary, sorted(survey.commands)):
                if denial.by_acl:  # CLUSTER IMPORTAPPLY ignores rename-command.
                    raise DeniedError(primary, denial)

    def _require_database(self, database: int) -> None:
        """CLUSTER IMPORTAPPLY acts as a replica would, so it can fill a database that clients cannot use."""
        if database > self._last_database:
            if missing := missing_database(self._target.primaries(), database):
                raise AdminError(
                    f"the source uses {missing}, or pass --database N to import one database into database 0"
                )
            self._last_database = database

    def write(self, snapshots: Snapshots, writers: Writers) -> None:
        """Replaces the keys in the snapshots' slots, and reads every key back."""
        feeds, inputs, survey, target = snapshots
        slots = frozenset().union(*feeds)
        writers.clear(lambda index: hashes_in(self._spread, self._database or index, slots))
        writers.set_libraries(survey.libraries)
        passes = Passes(inputs, survey, target, writers)
        writers.count_as_use(counts=False)
        with self._pass("copying", inputs) as stage:
            passes.write(stage, replace=True)
        with self._pass("verifying", inputs) as stage:
            found = passes.compare(stage)
        writers.count_as_use(counts=True)
        for kind, keys in (("missing", found.missing), ("different", found.different)):
            if keys.count:
                raise AdminError(f"verification found {counted(keys.count, 'key')} {kind} ({keys})")
        if any(map(self._decides_indexes, feeds)):
            self.indexes.replace(writers, survey.indexes)
        for some, feed in feeds.items():
            feed.release_snapshot()
            self._counters[some] = Counters(feed, self._began_s)

    def drain(self, ends: Mapping[frozenset[int], Position], writers: Writers, *, is_last: bool) -> None:
        """Applies each stream exactly up to a position that its source has reported."""
        for slots, end in ends.items():
            feed, counters = self.feeds[slots], self._counters[slots]
            router = StreamRouter(
                writers,
                slots,
                self._database,
                source_spread=self._spread,
                require_database=self._require_database,
                forwards_functions=self._forwards_functions,
                indexes=self.indexes if self._decides_indexes(slots) else None,
            )
            while feed.offset < end.offset:
                with self._blame():
                    writes = [*counters.mended(feed.take(end))]
                self._filters.note(each for each in writes if self._database in (None, each[0]))
                router.apply(self.skipped.filtered(writes, slots) if self.indexes.skips else writes)
            if (feed.replication_id, feed.offset) != end:
                raise SourceUnavailableError(f"{show(feed.address)} has restarted or failed over")
            router.apply(counters.due(end.offset))
            with self._blame():
                counters.read()
            counters.drop_known(partial(self._ask_target, writers))
            if is_last:
                self._filters.require_whole()
                router.apply(counters.due(math.inf))

    def _ask_target(self, writers: Writers, database: int, requests: list[tuple[bytes, ...]]) -> list[Any]:
        """Takes a database of the source, and requests with one key each."""
        if self._database not in (None, database):
            return [None] * len(requests)
        slots = [key_slot(each[1]) for each in requests]
        return writers.start(database if self._database is None else 0, slots, requests)()

    def catch_up(self, drain: Callable[[], object]) -> None:
        """Calls `drain` until that takes only a moment."""
        feeds, best_s, rounds, began_s = self.feeds.values(), float("inf"), 0, time.monotonic()
        first, first_lag = sum(feed.offset for feed in feeds), sum(feed.lag_bytes for feed in feeds)

        def detail() -> str:
            lag, spent_s = sum(feed.lag_bytes for feed in feeds), time.monotonic() - began_s
            left = f"about {spent_s * lag / (first_lag - lag):.0f} s left, " if 0 < lag < first_lag else ""
            return left + self.describe_lag()

        with Stage(out, "catching up") as stage:
            stage.done_bytes, stage.detail = lambda: sum(feed.offset for feed in feeds) - first, detail
            while (took_s := timed(drain)) > _CAUGHT_UP_S:
                best_s, rounds = (took_s, 0) if took_s < best_s else (best_s, rounds + 1)
                if rounds == _ROUNDS_WITHOUT_GAIN:
                    if took_s < _SLOW_ROUND_S:
                        return
                    raise AdminError("the source gets writes faster than the target can apply them")

    def verify_totals(self, sources: Iterable[dict[str, str]], writers: Writers) -> int:
        """Compares the target with the sources' INFO at the drained offsets. Returns the number of keys."""
        wanted, found = _totals(sources), _totals(writers.each(lambda client: info(client, "keyspace")))
        skipped = {f"db{index}": count for index, count in self.skipped.counts().items()}
        if self._database is not None:
            name = f"db{self._database}"
            wanted = {"db0": wanted[name]} if name in wanted else {}
            skipped = {"db0": skipped.get(name, 0)}
        if not all(
            0 <= theirs - ours <= skipped.get(name, 0)
            for name in wanted | found
            for theirs, ours in zip(wanted.get(name, (0, 0)), found.get(name, (0, 0)), strict=True)
        ):
            writers.require_import()
            raise AdminError(
                f"verification failed: the source has {_show(wanted)}, but the target has {_show(found)}"
            )
        return sum(keys for keys, _ in found.values())


def timed(work: Callable[[], object]) -> float:
    began_s = time.monotonic()
    work()
    return time.monotonic() - began_s


def _totals(servers: Iterable[dict[str, str]]) -> dict[str, tuple[int, int]]:
    """Returns the numbers of keys and of keys with a TTL in each database, given the fields of INFO."""
    totals: dict[str, tuple[int, int]] = {}
    for fields in servers:
        for name, value in fields.items():
            if match := re.match(r"keys=([1-9]\d*),expires=(\d+)", value):
                keys, expires = totals.get(name, (0, 0))
                totals[name] = keys + int(match[1]), expires + int(match[2])
    return totals


def _show(totals: dict[str, tuple[int, int]]) -> str:
    texts = (
        f"{counted(keys, 'key')} ({ttls:,} with a TTL) in {name}" for name, (keys, ttls) in totals.items()
    )
    return " and ".join(texts) or "no keys"
