"""Decides whether a request can skip the pre-execution checks, which cost several times as much as a GET.

It must say so only if none of CHECKS could fail, apart from the one for memory. It reads the state that they
read, so no change of that state has to be reported. tests/support/fast_path.py compares the two.
"""

from __future__ import annotations

from starling.cluster.core.data.count import Count
from starling.cluster.engine.command_table import CommandEntry, CommandTable, merge_slots
from starling.cluster.engine.split_reads import is_split_read, serves_all
from starling.cluster.server.server import Server
from starling.cluster.session.session import NO_KEYS, SEVERAL_SLOTS, Kind, Session
from starling.protocol.keyslot import key_slot
from starling.protocol.resp.large_bulks import is_huge
from starling.protocol.resp.primitives import command_bytes
from starling.protocol.spread import HOME_SLOT

_NO_KEYS, _SEVERAL_SLOTS, _HOME_SLOT, _NORMAL = NO_KEYS, SEVERAL_SLOTS, HOME_SLOT, Kind.NORMAL
"""C constants in the compiled build."""


class FastPath:
    def __init__(self, server: Server, table: CommandTable) -> None:
        self._server, self._table, self._replication = server, table, server.replication
        self._core = core = server.core
        self._serving_slots = core.serving if core is not None else None
        self._replicated_slots = server.import_stage.replicated
        self._deletions = server.queries.deletions
        self._inputs = core.inputs if core is not None else Count()
        self._inputs_when_serving = -1
        """The value of `Core.inputs` when the core was last seen not to be comparing data."""

    def allows(self, session: Session, entry: CommandEntry, argv: list[bytes]) -> bool:
        """Returns whether the request needs no checks, and if so sets `session.slot`."""
        if not _is_plain(session) or self._server.in_transfer:
            return False
        if not entry.only_reads or session.queue is not None:
            if not self.allows_writes() or is_huge(command_bytes(argv)):
                return False
        elif not (self.allows_reads() and (self._replication.primary is None or self._reads_here(session))):
            return False
        argc = len(argv)
        if argc != entry.argc_min and (argc < entry.argc_min or entry.has_fixed_arity):
            return False
        user = session.restricted_user
        if user is not None and not user.allows(entry.spec, argv):
            return False
        if self._serving_slots is None:
            session.slot = entry.slot(argv) if entry.may_cross_slots else _NO_KEYS
        elif not self._serves_keys(session, entry, argv):
            return False
        return (
            session.queue is None
            or (entry.is_queued and entry.name != "select")
            or (entry.name == "exec" and self._may_run_queue(session))
        )

    def allows_reads(self) -> bool:
        """Returns whether the node's state, apart from its role, lets reads skip the checks."""
        return not (
            self._server.is_loading
            or self._server.lacks_shared_state
            or self._server.save_failed  # PING must fail too.
            or self._server.aof_buffer.error
            or self._server.scripting.is_suspended
            or self._server.pauses
            or (
                self._server.tracking.is_used and self._server.tracking.exceeds(self._server.tracked_keys_max)
            )
            or (self._inputs.value != self._inputs_when_serving and self._is_comparing_data())
        )

    def allows_writes(self) -> bool:
        """Returns whether the node's state lets any command skip the checks."""
        return self.allows_reads() and not (
            self._replication.primary is not None
            or self._server.lacks_in_sync_replicas
            or self._server.stored.is_full
            or self._replicated_slots.import_stage
            or self._deletions
            or (self._server.min_replicas and self._lacks_good_replicas())
        )

    def _is_comparing_data(self) -> bool:
        if self._core is not None and self._core.local_copy.is_comparing_data:
            return True
        self._inputs_when_serving = self._inputs.value
        return False

    def _lacks_good_replicas(self) -> bool:
        server = self._server
        return server.primary_side.good_replicas(server.clock.monotonic_ms()) < server.min_replicas

    def _reads_here(self, session: Session) -> bool:
        """Returns whether this replica can serve a read without a check for staleness or a redirect."""
        return not self._replication.is_stale and (session.readonly or not session.follows_redirects)

    def _serves_keys(self, session: Session, entry: CommandEntry, argv: list[bytes]) -> bool:
        """Returns whether the request can run here without the full check for a cluster redirect.

        A request without keys can, unless it may write during the hand-over of migrated slots. Otherwise its
        keys must be in one slot (but see split_reads.py), and one of these must hold:

        - This node serves the slot.
        - This node is a replica for the slot, and a READONLY client is reading.
        - The slot is being imported and the request is RESTORE-ASKING, of which a migration sends thousands.

        The keys of a whole database all belong to the home slot.
        """
        assert self._core is not None and self._serving_slots is not None
        slot = session.slot = entry.slot(argv) if entry.is_keyed else _NO_KEYS
        if slot == _NO_KEYS:
            if self._may_need_home(session, entry) and not self._serving_slots[_HOME_SLOT]:
                return False
            return not ((entry.writes or entry.runs_scripts) and self._server.slot_state.holds_writes)
        if not self._server.is_spread(session.database) and not (
            self._server.is_sharded and "pubsub" in entry.flags
        ):
            slot = _HOME_SLOT
        elif slot < 0:
            return is_split_read(session, entry) and serves_all(self._serving_slots, argv)
        if self._serving_slots[slot]:
            return True
        if session.readonly and entry.only_reads:
            return bool(self._core.reading[slot])
        return entry.implies_asking and self._core.slot_map.accepts_asking(slot)

    def _may_need_home(self, session: Session, entry: CommandEntry) -> bool:
        """Covers _needs_home() in checks.py."""
        if entry.is_search:
            return not self._server.is_spread(0)
        is_checked = entry.spans_slots or session.stream is not None
        return is_checked and not self._server.is_spread(session.database)

    def _may_run_queue(self, session: Session) -> bool:
        """Returns whether EXEC may skip the pre-execution checks, provided that no node-wide condition (such
        as a pause) requires them.

        Every queued command must have keys and must not run scripts. In cluster mode, this node must serve
        the keys, and in a spread database they must be in one slot. Commands without keys are excluded
        because they may change how the client is served (ASKING, for example).
        """
        assert session.queue is not None
        common = _NO_KEYS
        for argv in session.queue:
            entry = self._table.find(argv)
            if entry is None or entry.runs_scripts or not entry.is_keyed:
                return False
            if common != _SEVERAL_SLOTS:
                slot = entry.slot(argv)
                if slot == _NO_KEYS:
                    return False
                common = merge_slots(common, slot)
        session.slot = self.with_watched(session, common)
        if self._serving_slots is None or common == _NO_KEYS:
            return True
        if not self._server.is_spread(session.database):
            return bool(self._serving_slots[_HOME_SLOT])
        return common != _SEVERAL_SLOTS and bool(self._serving_slots[common])

    def with_watched(self, session: Session, slot: int) -> int:
        """Returns the slot of a transaction, for the count of cross-slot requests. A spread database could
        not watch keys on behalf of a transaction that runs on another node.
        """
        if session.watched and not self._server.is_spread(session.database):
            for _, key in session.watched:
                slot = merge_slots(slot, key_slot(key))
        return slot


def _is_plain(session: Session) -> bool:
    """Returns whether nothing about this client calls for the checks."""
    if session.origin is not session.plain_origin:  # An origin never changes, but is slow to read.
        if session.origin.is_sentinel or session.origin.router is not None or not session.origin.has_database:
            return False
        session.plain_origin, session.stream = session.origin, session.origin.stream
    return (
        session.authenticated
        and session.replies_on
        and session.kind is _NORMAL
        and not (session.asking or session.skips_next or session.monitors or session.has_deferred_pushes)
        and (
            session.stream is None
            or not (session.stream.halt or session.stream.slots or session.stream.is_for_search)
        )
    )
