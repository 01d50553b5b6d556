"""The steps of `starling import` for one whole server and an unsharded target, which it can replicate.

move.py handles all other cases. In this order, the two sides never both accept writes:

1. If the source's snapshot suits the target, the target starts an import, and so refuses writes. It gets the
   snapshot, and then the stream.
2. The source is *fenced*: it becomes a read-only replica of the target. The pause before that only spares its
   clients errors while neither side accepts writes, so nothing depends on how long it lasts.
3. The target gets the rest of the stream, and its import is marked complete on all its nodes.
4. The import ends: the target accepts writes, and lets the source sync.

After an interruption, the tool ends a complete import if the source has stayed fenced (proof.py), and
otherwise starts again.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from functools import partial

from starling.cluster.commands.cluster.importing import COMPLETE
from starling.tools.admin.client import Address, AdminError, info, is_loopback, key_count, show
from starling.tools.admin.common.units import counted
from starling.tools.admin.common.waiting import wait_until
from starling.tools.admin.migration import retry
from starling.tools.admin.migration.saving import await_save
from starling.tools.admin.nodes.replicas import shortage
from starling.tools.admin.settings.rewriting import rewrite_obstacle
from starling.tools.admin.settings.state import DIRECTIVE, USER
from starling.tools.backup import functions
from starling.tools.backup.layout import ALL_SLOTS, Shard
from starling.tools.backup.snapshot import Position
from starling.tools.importing import checks
from starling.tools.importing.copying import Copy
from starling.tools.importing.feed import Feed
from starling.tools.importing.outages import Outages
from starling.tools.importing.proof import COPYING_AGAIN, Proof
from starling.tools.importing.sentinels import QUORUM_RAISE
from starling.tools.importing.settings import SettingsCopy
from starling.tools.importing.source import Source, primary_of
from starling.tools.importing.target import ImportTarget
from starling.tools.importing.writer import Writers
from starling.tools.output import say

PAUSE_MS = 3000
"""The longest pause of the source's writes, which they wait out if the tool is killed."""
_WAY_BACK_S = 15.0


class Import:
    """One run of `starling import`. `upstream` overrides the address from which the source replicates."""

    def __init__(
        self,
        source: Source,
        target: ImportTarget,
        upstream: Address | None,
        *,
        timeout_s: int,
        with_settings: bool = False,
    ) -> None:
        self._source = source
        self._target, self._nodes = target, target.nodes
        self._upstream = upstream
        self._outages = Outages(source, timeout_s)
        target.is_source_open = lambda: not source.is_fenced
        self._settings = SettingsCopy(target.nodes.access, say, is_wanted=with_settings)
        self._has_begun = self._has_ended = self._is_undone = self._is_from_starling = False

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
            self._target.despite_failovers(partial(self._outages.repeat, self._attempt))
        finally:
            with suppress(AdminError):  # Another run may have switched meanwhile.
                self._source.is_fenced = self._replicates_target(self._source.info("replication"))
            if not self._source.is_fenced:
                self._source.sentinels.rearm(say)
        self._has_ended = True
        primary = self._nodes.client(self._shard().primary)
        if self._settings.finish(primary.address):
            self._source.replicate_as(self._source.access)  # The target now has that login.
            self._source.save_role(say)
        say("The target accepts writes, and the source refuses them. Point the clients at the target.")
        if count := len(self._source.sentinels.found):
            say(f"The quorum of {counted(count, 'Sentinel')} stays raised by {QUORUM_RAISE}.")
        try:
            await_save(primary, say)
        except AdminError as error:
            say(f"warning: the keys may not be on the target's disks yet: {error}")
        self._await_way_back()

    def _shard(self) -> Shard:
        return self._target.shards()[0]

    def _check(self, confirm: Callable[[str], None]) -> None:
        nodes, source = self._nodes, self._source
        source.check_commands()
        old, shard = source.info(), self._shard()
        primary = nodes.client(shard.primary)
        new = info(primary)
        self._is_from_starling = "starling_version" in old
        self._target.check_commands()
        if old["role"] != "master":
            if not self._replicates_target(old):
                raise AdminError(f"the source is a replica; import its primary, {show(primary_of(old))}")
            source.is_fenced = True
            if self._keeps_copy(new.get("import_stage", "")):
                self._settings.compare([source.client], primary)
                if self._settings.pending:
                    confirm("The data is already imported. Copy these users and settings?")
                return
        else:
            self._target.require_empty()
        if new.get("import_stage") == COMPLETE:
            checks.require_replaceable(self._target, key_count(old))
            say(COPYING_AGAIN)
        if reason := shortage(primary, len(nodes.addresses) - 1):
            raise AdminError(f"cannot import into {show(shard.primary)}: {reason}")
        if not self._upstream and is_loopback(shard.primary) and not is_loopback(source.client.address):
            raise AdminError(f"{show(shard.primary)} is another host for the source. Pass --replicate-from")
        with source.blamed():
            source.sentinels.discover(source.client)
            if reason := rewrite_obstacle(source.client, is_forced=source.forces_rewrite):
                say(f"warning: the source will accept writes again if it restarts: {reason}")
        if source.pause_denial is not None:
            say(f"warning: writes will fail during the switch, as the source {source.pause_denial}")
        self._settings.compare([source.client], primary)
        unfinished = f", discarding the {counted(key_count(new), 'key')} of an unfinished import,"
        confirm(
            f"Import {counted(key_count(old), 'key')} from {show(source.client.address)} into "
            f"{show(nodes.entry)}{unfinished if 'import_stage' in new else ''} and make the source read-only?"
        )

    def _proof(self) -> Proof:
        with self._source.blamed():
            return Proof([self._source.client])

    def _keeps_copy(self, stage: str) -> bool:
        """Returns whether the target of a fenced source has opened, or may open as it is."""
        return not stage or (stage == COMPLETE and self._proof().is_recorded())

    def _replicates_target(self, fields: dict[str, str]) -> bool:
        return primary_of(fields) in (self._upstream, *self._nodes.addresses)

    def _attempt(self) -> None:
        source = self._source
        if source.is_fenced:
            with closing(Writers(self._target)) as writers:
                [stage] = writers.stages()
                if self._keeps_copy(stage):
                    source.save_role(say)
                    self._end(writers, self._proof())
                    return
                if stage == COMPLETE:
                    checks.require_replaceable(self._target, key_count(source.info("keyspace")))
                self._start(writers)
        with closing(Copy(self._target, blame=source.blamed, forwards_functions=True)) as copy:
            address = source.client.address
            feed = copy.feeds[ALL_SLOTS] = Feed(address, source.access, lambda: address, keeps_id=True)
            snapshots = copy.receive()
            with closing(Writers(self._target)) as writers:
                follow = partial(self._outages.repeat, partial(self._drain, copy, writers), feed)
                with self._started(feed, writers):
                    copy.write(snapshots, writers)
                    copy.catch_up(follow)
                    writers.wait_for_replicas(follow)
                    # Only now is it known whether the data fits into the source's maxmemory.
                    self._settings.copy_before_switch(writers.clients[0].address, DIRECTIVE)
                    with source.blamed():
                        source.sentinels.discover(source.client)
                    copy.catch_up(follow)
                    writers.wait_for_replicas(follow)
                    writers.require_no_evictions()
                    with source.blamed():  # The switch begins with this first change on the source's side.
                        source.sentinels.disarm(source.client)
                self._switch(copy, writers)

    @contextmanager
    def _started(self, feed: Feed, writers: Writers) -> Iterator[None]:
        """Starts the import, and leaves the target as it was if the block fails."""
        # The run that began an earlier import could still fence the source, which would sync an empty target.
        is_first = not any(writers.stages())
        self._start(writers)
        try:
            writers.save()
            yield
        except BaseException as error:
            if is_first and not (isinstance(error, AdminError) and retry.is_transient(error)):
                with suppress(AdminError):
                    self._source.offset(feed.id)  # If the source has died, the target may hold the only copy.
                    writers.step("ABORT")
                    self._is_undone = True
            raise

    def _start(self, writers: Writers) -> None:
        """Empties the target, so that no other run can end its import. Only then is unfencing safe."""
        writers.begin()
        self._has_begun, self._is_undone = True, False
        if self._source.is_fenced:
            self._source.unfence(say)

    def _drain(self, copy: Copy, writers: Writers) -> None:
        """Applies the stream up to the source's current offset."""
        feed = copy.feeds[ALL_SLOTS]
        copy.drain({ALL_SLOTS: Position(feed.id, self._source.offset(feed.id))}, writers)
        if self._source.is_fenced:
            writers.wait_for_replicas()

    def _switch(self, copy: Copy, writers: Writers) -> None:
        source, primary, began_s = self._source, writers.clients[0], time.monotonic()
        try:
            source.pause(PAUSE_MS)
            self._drain(copy, writers)
            # With `replica-serve-stale-data no`, a fenced source does not list its libraries.
            with source.blamed():
                libraries = functions.installed(source.client)
            source.fence(self._upstream or primary.address, self._nodes.access)
            with source.blamed():
                source.save_role(say)
            proof = self._proof()
            self._drain(copy, writers)
            keys = copy.verify_totals([source.info("keyspace")], writers)
            if libraries != functions.installed(primary):
                raise AdminError("verification failed: the function libraries differ")
        except BaseException:
            with suppress(AdminError):
                if source.is_fenced:
                    # If the source has died, the target may hold the only copy.
                    source.offset(copy.feeds[ALL_SLOTS].id)
                    self._start(writers)
                source.call("CLIENT", "UNPAUSE")
            raise
        proof.record()
        self._end(writers, proof)
        paused_ms = 1000 * (time.monotonic() - began_s)
        say(f"Imported and verified {counted(keys, 'key')}. Writes were paused for {paused_ms:.0f} ms.")
        if copy.indexes.names and not self._is_from_starling:
            say("As a replica of the target, Redis loses its search indexes. Create them again to go back.")

    def _end(self, writers: Writers, proof: Proof) -> None:
        if any(writers.stages()):
            self._has_begun = True
            # Otherwise a replica could take over with `copying`, and the next run would unfence the source.
            writers.step("COMPLETE")
            writers.wait_for_replicas()
            writers.step("END")
            writers.wait_for_replicas()
        proof.discard()
        with suppress(AdminError):
            self._source.call("CLIENT", "UNPAUSE")

    def _await_way_back(self) -> None:
        try:
            wait_until("the source to replicate", partial(_link_problem, self._source), _WAY_BACK_S)
        except AdminError as error:
            say(f"warning: there is no way back yet: {error}. See the source's log")
        else:
            say("The source replicates from the target.")


def _link_problem(source: Source) -> str:
    fields = source.info("replication")
    # master_sync_in_progress is also 1 during an attempt that is about to be refused.
    is_linked = fields.get("master_link_status") == "up" or int(fields.get("master_sync_read_bytes", 0)) > 0
    return "" if is_linked else f"it cannot sync with {show(primary_of(fields))}"
