"""The steps of `starling import`, in an order in which the two sides never both accept writes.

1. If the source's snapshot suits the target, the target starts an import, and so refuses writes. It gets the
   snapshot, and then the stream.
2. The source is *fenced*: it becomes a read-only replica of the target. The pause before that only spares its
   clients errors while neither side accepts writes, so nothing depends on how long it lasts.
3. The target gets the rest of the stream, and its import is marked complete on all its nodes.
4. The import ends: the target accepts writes, and lets the source sync.

The tool keeps no state. After an interruption, it ends a complete import if the source is still fenced, and
otherwise starts again.
"""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from functools import partial

from starling.tools.admin.client import Address, AdminError, config, info, key_count, numeric, show
from starling.tools.admin.common.refusals import hidden_cluster, sentinel_port
from starling.tools.admin.common.units import counted
from starling.tools.admin.common.waiting import wait_until
from starling.tools.admin.migration import retry
from starling.tools.admin.migration.saving import await_save
from starling.tools.admin.nodes.preflight import DeniedError, denials, require_commands, require_size
from starling.tools.admin.nodes.replicas import shortage
from starling.tools.admin.settings.state import DIRECTIVE, USER
from starling.tools.backup import functions
from starling.tools.backup.inputs import Inputs
from starling.tools.backup.layout import ALL_SLOTS, Nodes, Shard
from starling.tools.backup.passes import Passes
from starling.tools.backup.progress import Stage
from starling.tools.backup.snapshot import SnapshotConnection
from starling.tools.backup.survey import Survey
from starling.tools.importing.feed import Feed
from starling.tools.importing.sentinels import QUORUM_RAISE
from starling.tools.importing.settings import SettingsCopy
from starling.tools.importing.source import Source
from starling.tools.importing.writer import FrozenTarget, Writer
from starling.tools.output import out, say

PAUSE_MS = 3000
"""The longest pause of the source's writes, which they wait out if the tool is killed."""
_CAUGHT_UP_S = 0.2
_ROUNDS_WITHOUT_GAIN = 10
_ATTEMPTS = 5
_WAY_BACK_S = 15.0


class Import:
    """One run of `starling import`. `upstream` overrides the address from which the source replicates."""

    def __init__(
        self,
        source: Source,
        nodes: Nodes,
        upstream: Address | None,
        *,
        with_settings: bool = False,
    ) -> None:
        self._source = source
        self._nodes = nodes
        self._upstream = upstream
        self._settings = SettingsCopy(source, nodes.access, say, is_wanted=with_settings)
        self._has_begun = self._has_ended = self._is_undone = False

    def outcome(self) -> str:
        """Describes the state after a failure, or returns "" if nothing was changed."""
        if self._has_ended:
            return "The target has all the data and accepts writes"
        if self._source.is_fenced and self._has_begun:
            return "The source refuses writes, and the target may too. Run the import again to finish"
        if not self._has_begun:
            return ""
        target = (
            "is empty again"
            if self._is_undone
            else "refuses writes until then, or `CLUSTER IMPORT END FORCE`"
        )
        return f"The source remains the primary, and the import can be run again. The target {target}"

    def run(self, confirm: Callable[[str], None]) -> None:
        """Raises AdminError unless the target ends up as the only side that accepts writes."""
        self._check(confirm)
        self._settings.copy_before_switch(self._shard().primary, USER)
        try:
            for attempts_left in reversed(range(_ATTEMPTS)):
                try:
                    self._attempt()
                    break
                except AdminError as error:
                    if not attempts_left or not retry.is_transient(error):
                        raise
                    say(f"Trying again, because the target has failed: {error}")
        finally:
            with suppress(AdminError):  # Another run may have switched meanwhile.
                self._source.is_fenced = self._replicates_target(self._source.info("replication"))
            if not self._source.is_fenced:
                self._source.sentinels.rearm(say)
        self._has_ended = True
        primary = self._nodes.client(self._shard().primary)
        if self._settings.pending:
            self._settings.finish(primary.address)
        say("The target accepts writes, and the source refuses them. Point the clients at the target.")
        if count := len(self._source.sentinels.found):
            say(f"The quorum of {counted(count, 'Sentinel')} stays raised by {QUORUM_RAISE}.")
        try:
            await_save(primary, say)
        except AdminError as error:
            say(f"warning: the keys may not be on the target's disks yet: {error}")
        self._await_way_back()

    def _shard(self) -> Shard:
        """Waits until the target has a primary."""
        found: list[Shard] = []

        def missing() -> str:
            try:
                layout = self._nodes.layout()
            except AdminError as error:
                if not retry.is_transient(error):
                    raise
                return str(error)
            found[:] = layout.serving
            return "" if len(found) == 1 else layout.describe_uncovered()

        wait_until("the target", missing, retry.RETRY_S, say)
        return found[0]

    def _check(self, confirm: Callable[[str], None]) -> None:
        nodes, source = self._nodes, self._source
        entry = nodes.client(nodes.entry)
        if not nodes.is_cluster and (wrong_port := hidden_cluster(entry) or sentinel_port(entry)):
            raise AdminError(wrong_port)
        if not nodes.is_cluster or self._is_sharded():
            raise AdminError(
                f"{show(nodes.entry)} is not the cluster port of an unsharded cluster. "
                "Use `starling backup` and `starling restore` for other targets"
            )
        old, shard = source.inspect(), self._shard()
        primary = nodes.client(shard.primary)
        new = info(primary)
        require_commands(primary, ["CLUSTER IMPORT", "CLUSTER IMPORTAPPLY", "WAIT", "FUNCTION LIST"])
        if old["role"] != "master":
            if not self._replicates_target(old):
                raise AdminError(f"the source is a replica; import its primary, {show(_primary_of(old))}")
            source.is_fenced = True
            if new.get("import_stage") != "copying":
                self._settings.compare(primary)
                if self._settings.pending:
                    confirm("The data is already imported. Copy these users and settings?")
                return
        elif "import_stage" not in new and (key_count(new) or functions.installed(primary)):
            what = counted(key_count(new), "key") if key_count(new) else "function libraries"
            raise AdminError(f"the target is not empty: it has {what}")
        if reason := shortage(primary, len(nodes.addresses) - 1):
            raise AdminError(f"cannot import into {show(shard.primary)}: {reason}")
        if not self._upstream and _is_loopback(shard.primary) and not _is_loopback(source.client.address):
            raise AdminError(f"{show(shard.primary)} is another host for the source. Pass --replicate-from")
        with source.blamed():
            source.sentinels.discover(source.client)
        if not old.get("config_file"):
            say("warning: the source has no config file, so it will accept writes again if it restarts")
        if source.pause_denial is not None:
            say(f"warning: writes will fail during the switch, as the source {source.pause_denial}")
        self._settings.compare(primary)
        unfinished = f", discarding the {counted(key_count(new), 'key')} of an unfinished import,"
        confirm(
            f"Import {counted(key_count(old), 'key')} from {show(source.client.address)} into "
            f"{show(nodes.entry)}{unfinished if 'import_stage' in new else ''} and make the source read-only?"
        )

    def _is_sharded(self) -> bool:
        if unsharded := config(self._nodes.client(self._nodes.entry), "cluster-unsharded"):
            return unsharded == "no"
        return any(shard.slots != ALL_SLOTS for shard in self._nodes.layout().serving)

    def _replicates_target(self, fields: dict[str, str]) -> bool:
        return _primary_of(fields) in (self._upstream, *self._nodes.addresses)

    def _attempt(self) -> None:
        source = self._source
        if source.is_fenced:
            with self._writer() as writer:
                if info(writer.client, "cluster").get("import_stage") != "copying":
                    source.save_role(say)
                    self._end(writer)
                    return
                self._start(writer)
        with closing(Feed(SnapshotConnection(source.client.address, source.access))) as feed:
            with Stage(out, "receiving the snapshot") as stage, source.blamed():
                inputs = Inputs([feed.receive_snapshot(stage)], None)
            self._shard()
            target = FrozenTarget(self._nodes)
            with closing(Survey(inputs, target)) as survey:
                self._check_data(inputs, survey, target)
                with self._writer() as writer:
                    with self._started(feed, writer):
                        evictions = info(writer.client, "stats")["evicted_keys"]
                        self._copy(inputs, survey, target, writer)
                        self._catch_up(feed, writer)
                        # Only now is it known whether the data fits into the source's maxmemory.
                        self._settings.copy_before_switch(writer.client.address, DIRECTIVE)
                        with source.blamed():
                            source.sentinels.disarm(source.client)
                        self._catch_up(feed, writer)
                        _require_no_evictions(info(writer.client, "stats"), evictions)
                    self._switch(feed, writer, evictions)

    @contextmanager
    def _writer(self) -> Iterator[Writer]:
        with closing(Writer(self._shard(), self._nodes.access)) as writer, writer.client.pinned():
            yield writer

    @contextmanager
    def _started(self, feed: Feed, writer: Writer) -> Iterator[None]:
        """Starts the import, and leaves the target as it was if the block fails."""
        # The run that began an earlier import could still fence the source, which would sync an empty target.
        is_first = "import_stage" not in info(writer.client, "cluster")
        self._start(writer)
        try:
            await_save(writer.client, say)
            yield
        except BaseException as error:
            if is_first and not (isinstance(error, AdminError) and retry.is_transient(error)):
                with suppress(AdminError):
                    self._source.offset(feed.id)  # If the source has died, the target may hold the only copy.
                    writer.step("ABORT")
                    self._is_undone = True
            raise

    def _start(self, writer: Writer) -> None:
        """Empties the target, so that no other run can end its import. Only then is unfencing safe."""
        writer.step("START")
        self._has_begun = True
        if self._source.is_fenced:
            self._source.unfence(say)

    def _pass(self, name: str, inputs: Inputs) -> Stage:
        stage = Stage(out, name, inputs.total_bytes)
        stage.done_bytes = lambda: inputs.done_bytes
        return stage

    def _check_data(self, inputs: Inputs, survey: Survey, target: FrozenTarget) -> None:
        with self._pass("checking", inputs) as stage:
            survey.run(stage)
        for keys in (survey.unsupported, survey.unfit):
            if keys.count:
                raise AdminError(f"the target cannot hold {counted(keys.count, 'key')}: {keys}")
        if not target.has_database(last := max(survey.keys, default=0)):
            raise AdminError(f"the source uses database {last}; raise the target's `databases`")
        target.require_memory(target.layout, survey.slot_bytes)
        for primary in target.primaries(target.layout):
            require_size(primary, survey.largest_bytes)
            for denial in denials(primary, sorted(survey.commands)):
                if denial.by_acl:  # CLUSTER IMPORTAPPLY ignores rename-command.
                    raise DeniedError(primary, denial)

    def _copy(self, inputs: Inputs, survey: Survey, target: FrozenTarget, writer: Writer) -> None:
        """Writes the source's snapshot to the target, and reads every key back."""
        writer.replay([(0, [(b"FUNCTION", b"LOAD", code) for code in survey.libraries.values()])])
        passes = Passes(inputs, survey, target, writer)
        with self._pass("copying", inputs) as stage:
            passes.write(stage, replace=True)
        with self._pass("verifying", inputs) as stage:
            found = passes.compare(stage)
        for kind, keys in (("missing", found.missing), ("different", found.different)):
            if keys.count:
                advice = "If the target is evicting keys, raise its maxmemory"
                raise AdminError(f"verification found {counted(keys.count, 'key')} {kind} ({keys}). {advice}")

    def _catch_up(self, feed: Feed, writer: Writer) -> None:
        """Applies the stream until the target and its replicas are only a moment behind the source."""
        best_s, rounds, first = float("inf"), 0, feed.offset
        with Stage(out, "catching up") as stage:
            stage.done_bytes = lambda: feed.offset - first
            while (took_s := self._drain(feed, writer)) > _CAUGHT_UP_S:
                best_s, rounds = (took_s, 0) if took_s < best_s else (best_s, rounds + 1)
                if rounds == _ROUNDS_WITHOUT_GAIN:
                    if took_s < PAUSE_MS / 2000:
                        return
                    raise AdminError("the source gets writes faster than the target can apply them")

    def _drain(self, feed: Feed, writer: Writer) -> float:
        """Applies the stream up to the source's current offset. Returns how many seconds that took."""
        began_s, offset = time.monotonic(), self._source.offset(feed.id)
        while feed.offset < offset:
            writer.replay(feed.take())
        writer.wait_for_replicas()
        return time.monotonic() - began_s

    def _switch(self, feed: Feed, writer: Writer, evictions: str) -> None:
        source, began_s = self._source, time.monotonic()
        try:
            if source.pause_denial is None:
                source.call("CLIENT", "PAUSE", PAUSE_MS, "WRITE")
            self._drain(feed, writer)
            # With `replica-serve-stale-data no`, a fenced source does not list its libraries.
            with source.blamed():
                libraries = functions.installed(source.client)
            source.fence(self._upstream or writer.client.address, self._nodes.access)
            with source.blamed():
                source.save_role(say)
            self._drain(feed, writer)
            keys = self._verify_totals(writer, evictions)
            if libraries != functions.installed(writer.client):
                raise AdminError("verification failed: the function libraries differ")
        except BaseException:
            with suppress(AdminError):
                if source.is_fenced:
                    source.offset(feed.id)  # If the source has died, the target may hold the only copy.
                    self._start(writer)
                source.call("CLIENT", "UNPAUSE")
            raise
        self._end(writer)
        paused_ms = 1000 * (time.monotonic() - began_s)
        say(f"Imported and verified {counted(keys, 'key')}. Writes were paused for {paused_ms:.0f} ms.")

    def _verify_totals(self, writer: Writer, evictions: str) -> int:
        """Compares what can be compared in constant time. Returns the number of keys."""
        source, new = self._source, info(writer.client, "stats", "keyspace")
        _require_no_evictions(new, evictions)
        wanted, found = _totals(source.info("keyspace")), _totals(new)
        if wanted != found:
            raise AdminError(f"verification failed: the source has {wanted}, but the target has {found}")
        return key_count(new)

    def _end(self, writer: Writer) -> None:
        if "import_stage" in info(writer.client, "cluster"):
            self._has_begun = True
            # Otherwise a replica could take over with `copying`, and the next run would unfence the source.
            writer.step("COMPLETE")
            writer.wait_for_replicas()
            writer.step("END")
            writer.wait_for_replicas()
        with suppress(AdminError):
            self._source.call("CLIENT", "UNPAUSE")

    def _await_way_back(self) -> None:
        try:
            wait_until("the source to replicate", partial(_link_problem, self._source), _WAY_BACK_S)
        except AdminError as error:
            say(f"warning: there is no way back yet: {error}. See the source's log")
        else:
            say("The source replicates from the target.")


def _require_no_evictions(fields: dict[str, str], before: str) -> None:
    if fields["evicted_keys"] != before:
        raise AdminError("the target has evicted keys; raise its maxmemory")


def _primary_of(fields: dict[str, str]) -> Address:
    return fields.get("master_host", ""), int(fields.get("master_port", 0))


def _link_problem(source: Source) -> str:
    fields = source.info("replication")
    # master_sync_in_progress is also 1 during an attempt that is about to be refused.
    is_linked = fields.get("master_link_status") == "up" or int(fields.get("master_sync_read_bytes", 0)) > 0
    return "" if is_linked else f"it cannot sync with {show(_primary_of(fields))}"


def _totals(fields: dict[str, str]) -> dict[str, str]:
    """Returns the numbers of keys and of keys with a TTL in each database, given the fields of INFO."""
    found = {name: re.match(r"keys=[1-9]\d*,expires=\d+", value) for name, value in fields.items()}
    return {name: match[0] for name, match in found.items() if match}


def _is_loopback(address: Address) -> bool:
    return any(host.startswith("127.") or host == "::1" for host, _ in numeric(address))
