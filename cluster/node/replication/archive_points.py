"""Answers REPLCONF archive-point and archive-hold, for the archiver and undo (protocol/archiving.py)."""

from __future__ import annotations

from starling.cluster.core.core import Core
from starling.cluster.core.data.migration_records import unserved_writes
from starling.cluster.server.server import Server
from starling.cluster.session.session import Session
from starling.cluster.spec.command import COMMANDS
from starling.cluster.spec.options import DIRECTIVES
from starling.protocol.archiving import (
    ALIASES_DIRECTIVE,
    HOLD_MS_MAX,
    POINT_WITH_SPREAD,
    REPLAY_DIRECTIVES,
    NodeState,
    encode_aliases,
)
from starling.protocol.gossip import slotset
from starling.protocol.integers import parse_integer
from starling.protocol.keyslot import SLOTS
from starling.protocol.resp.types import OK, ErrorReply, Reply


def has_data_to_archive(server: Server) -> bool:
    """Whether this is a primary whose data is not being loaded, imported or compared with a replica's."""
    replication, core = server.replication, server.core
    if replication.primary is not None or replication.data.state.is_discarded or server.loading:
        return False
    if core is None:
        return True
    is_unsettled = core.local_copy.is_comparing_data or server.lacks_shared_state
    return not (core.me.is_replica or is_unsettled or server.import_stage.name)


def answer_point(server: Server, option: bytes, lag: bytes) -> Reply:
    """Records the archiver's lag and returns a NodeState. With `off`, forgets a retired archiver instead."""
    if lag.lower() == b"off":
        server.primary_side.archive.retire()
        return OK
    if lag.lower() != b"none":
        lag_ms = parse_integer(lag)
        if lag_ms is None or lag_ms < -1:
            return ErrorReply(b"ERR The lag must be a number of milliseconds, -1, none or off")
        server.primary_side.archive.record(lag_ms, server.clock.monotonic_ms())
    spread = server.spread
    if spread and spread.has_whole and option != POINT_WITH_SPREAD.encode():
        return ErrorReply(b"ERR This cluster has whole and spread databases; upgrade the starling tool")
    # A transaction or script enters the stream only when it ends.
    if server.scripting.running is not None:
        return ErrorReply(b"BUSY No restore point can be taken while a script is running")
    if server.runner.is_nested():
        return ErrorReply(b"ERR Command not allowed inside a transaction")
    replication = server.replication
    state = NodeState(
        has_data_to_archive(server),
        replication.id,
        replication.offset,
        keys=sum(map(len, server.databases)),
        databases=len(server.databases),
        archives=[each.archive_id for each in server.primary_side.links if each.archive_id],
        clock_ms=server.host.unix_us() // 1000,
        flushes=server.statistics.flushes,
        deletions=server.statistics.deletions,
        settings=_replay_settings(server),
        database=replication.database,
        data_offset=replication.data_offset,
        spread=str(spread),
    )
    if replication.earlier_ids:
        state.earlier_id, state.earlier_offset = replication.earlier_ids[0]
    if server.core is not None:
        _add_cluster_state(server, server.core, state)
    elif state.is_primary:
        state.slots = [[0, SLOTS - 1]]
    return state.encode()


def answer_hold(server: Server, session: Session, duration: bytes) -> Reply:
    """A user who may run scripts can block the node anyway. The archiver's user may not."""
    duration_ms, user = parse_integer(duration), session.restricted_user
    if duration_ms is None or not 0 <= duration_ms <= HOLD_MS_MAX:
        return ErrorReply(b"ERR The hold must last from 0 to %d milliseconds" % HOLD_MS_MAX)
    if user is not None and not user.allows(COMMANDS[b"eval"], [b"EVAL", b"", b"0"]):
        return ErrorReply(b"NOPERM Only a user who may run EVAL can hold writes")
    if server.runner.is_nested() or server.replication.primary is not None:
        return ErrorReply(b"ERR Only a primary can hold writes, and not inside a transaction")
    server.hold_writes(session, duration_ms)
    return OK


def _replay_settings(server: Server) -> dict[str, str]:
    options, directives = server.options, (DIRECTIVES[name] for name in REPLAY_DIRECTIVES)
    settings = options.get(each.name for each in directives if options.value(each) != each.default)
    if server.runner.aliases:
        settings[ALIASES_DIRECTIVE] = encode_aliases(server.runner.aliases)
    return settings


def _add_cluster_state(server: Server, core: Core, state: NodeState) -> None:
    # A primary that is cut off may have been replaced, so its data must not count as current.
    state.is_primary &= core.voters.can_reach_majority() or not core.voters.ids
    state.node_id, state.cluster_id = core.me.node_id, core.management.cluster_id
    state.config_epoch, state.shared_version = core.me.config_epoch, core.shared.store.stamp.version
    state.slots = [list(each) for each in slotset.to_ranges(core.me.owned)]
    hidden = unserved_writes(server.slot_state.migrations.values(), core.me.owned)
    state.hidden_slots = [list(each) for each in slotset.to_ranges(hidden)]
    state.migrating = {str(slot): node_id for slot, node_id in core.migrating.items()}
    state.importing = {str(slot): node_id for slot, node_id in core.importing.items()}
    deleted = [
        (index, key)
        for slot in core.migrating
        for index, key in server.slot_state.in_doubt.of_open_slot(slot)
        if index < len(server.databases) and server.databases[index].peek(key) is None
    ]
    state.in_doubt = [key.decode("latin-1") for _, key in deleted]
    state.in_doubt_databases = [index for index, _ in deleted]
