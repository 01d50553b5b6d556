"""Has two primaries migrate slots atomically, and follows the migration to its end.

The nodes do the work. Whatever happens to this process, each slot stays whole on one shard.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from contextlib import suppress

from starling.protocol.error_texts import (
    is_out_of_memory,
)
from starling.tools.lib.client.connection import Client, ServerError, info
from starling.tools.lib.client.waiting import sleep_unless, wait_until
from starling.tools.lib.console.progress import MoveProgress
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.migrations import (
    Dialect,
    Outcome,
    SlotMigration,
    cancel_migration,
    common_dialect,
    find_migration,
    running_migrations,
    start_migration,
)
from starling.tools.lib.nodes.retry import UnstableClusterError
from starling.tools.lib.nodes.slot_usage import Volume
from starling.tools.lib.nodes.slots import show_ranges
from starling.tools.lib.nodes.topology import Cluster, Member

ATTEMPTS_MAX = 8
"""How often the migration of the same slots may fail. The pauses between attempts add up to half a minute."""
_FIRST_PAUSE_S = 0.25
_LOGIN_HINT = " (nodes log in to each other with masteruser and masterauth)"
_CANNOT_MIGRATE = {
    "not supported": "",
    "could not apply FUNCTION": " (an atomic migration copies the source's function libraries)",
    "WRONGPASS": _LOGIN_HINT,
    "AUTH": _LOGIN_HINT,
    "NOPERM": "",
    "unknown command": " (rename-command has disabled it)",
}
"""Parts of the errors that no retry cures, but that key-by-key migration avoids, each with a hint for the
user. For example, masterauth may be unset, whereas MIGRATE carries this process's credentials.
"""
_SECRET_DIFFERS = "invalid internal password"
"""Redis's nodes log in to each other with a secret, on which they agree by gossip soon after they meet."""


class UnsupportedError(AdminError):
    """These nodes cannot migrate slots atomically. Nothing has changed."""


class TargetFullError(AdminError):
    """The target lacks the memory for these slots. Nothing has moved."""


class SlotTakenError(AdminError):
    """Another process is migrating, or has migrated, a slot that this reshard planned to move. The reshard
    stops without leaving any slot half migrated.
    """


class StoppedError(AdminError):
    """The user asked to stop, and no migration of this process is running any more."""


class AtomicTransfer:
    """The atomic migration of one set of slots, across all attempts."""

    def __init__(
        self,
        cluster: Cluster,
        progress: MoveProgress,
        volume: Volume,
        should_stop: Callable[[], bool],
        max_bandwidth: int,
    ) -> None:
        self.failures = 0
        self.volume = volume
        """The amount of data to move: an estimate, until a Starling node reports it."""
        self._cluster = cluster
        self._progress = progress
        self._should_stop = should_stop
        self._max_bandwidth = max_bandwidth
        self._shown = Volume()
        self._has_started = self._has_cancelled = False

    def run(self, slots: Sequence[int], source: Member, target: Member) -> None:
        """Starts the migration, or finds the one of an earlier attempt, and returns when it has completed.

        Raises UnstableClusterError if another attempt may succeed, and otherwise another AdminError.
        """
        source_client, target_client = self._cluster.client(source), self._cluster.client(target)
        dialect = common_dialect(source_client, target_client)
        if dialect is None:
            raise UnsupportedError(f"{source.title} and {target.title} have no atomic migration in common")
        client = source_client if dialect is Dialect.VALKEY else target_client
        used_bytes = 0 if dialect is Dialect.STARLING else _used_memory(target_client)
        migration_id = self._resume(client, dialect, frozenset(slots), source, target)
        if not migration_id:
            self._show(Volume())
            migration_id = self._start(client, dialect, slots, target)

        def estimate() -> Volume:
            """Redis and Valkey report no progress, but the target's memory grows as the data arrives."""
            share = (_used_memory(target_client) - used_bytes) / max(self.volume.size, 1)
            return self.volume.scaled(min(max(share, 0.0), 1.0))

        self._conclude(self._follow(client, dialect, migration_id, estimate), dialect)

    def finish(self, slots: int) -> None:
        """Reports that the target owns the slots."""
        self._show(self.volume, slots)

    def _resume(
        self, client: Client, dialect: Dialect, slots: frozenset[int], source: Member, target: Member
    ) -> str:
        """Returns the id of an earlier attempt's migration if it is still running, and otherwise ""."""
        for member in (source, target):
            for each in running_migrations(self._cluster.client(member), dialect):
                if not (common := each.slots & slots):
                    continue
                if not self._has_started:
                    raise SlotTakenError(f"Hash slot {min(common)} is already migrating to {each.target_id}")
                if (each.source_id, each.target_id, each.slots) == (source.id, target.id, slots):
                    if find_migration(client, dialect, each.id):
                        return each.id
                elif each.outcome is Outcome.RETRYING:
                    cancel_migration(self._cluster.client(member), dialect, each.id)
                raise UnstableClusterError(f"{member.title} is still migrating slots {show_ranges(common)}")
        return ""

    def _start(self, client: Client, dialect: Dialect, slots: Sequence[int], target: Member) -> str:
        if self._should_stop():
            raise StoppedError
        self._has_started, self._has_cancelled = True, False
        try:
            return start_migration(client, dialect, slots, target.id, self._max_bandwidth)
        except ServerError as error:
            _raise_if_unsupported(str(error))
            raise

    def _follow(
        self, client: Client, dialect: Dialect, migration_id: str, estimate: Callable[[], Volume]
    ) -> SlotMigration:
        """Polls a migration until it ends. There is no time limit, because the nodes end one that stalls."""
        ended: list[SlotMigration] = []

        def unfinished() -> str:
            status = find_migration(client, dialect, migration_id)
            if status is None:
                raise UnstableClusterError("a node has restarted during the slot migration")
            if dialect is not Dialect.STARLING:
                self._show(estimate())
            elif status.total_bytes:
                self._progress.expect(status.total_bytes - self.volume.size)
                self.volume = self.volume._replace(size=status.total_bytes)
                self._show(Volume(min(status.sent_keys, self.volume.keys), status.sent_bytes))
            if status.outcome is Outcome.RETRYING:
                # Redis would retry with the same source for ever, even after that source has been replaced.
                cancel_migration(client, dialect, migration_id)
            elif status.is_running:
                if self._should_stop() and not self._has_cancelled:
                    cancel_migration(client, dialect, migration_id)
                    self._has_cancelled = True
                return status.state
            ended.append(status)
            return ""

        wait_until("the slot migration", unfinished, math.inf)
        return ended[0]

    def _conclude(self, status: SlotMigration, dialect: Dialect) -> None:
        if status.outcome is Outcome.COMPLETED:
            return
        self._show(Volume())
        # Redis also cancels a migration by itself, when a node changes its role.
        by_user = dialect is not Dialect.REDIS or "user request" in status.error
        if status.outcome is Outcome.CANCELLED and by_user:
            raise (
                StoppedError if self._should_stop() else AdminError("another client cancelled the migration")
            )
        _raise_if_unsupported(status.error)
        self.failures += 1
        if is_out_of_memory(status.error):
            raise TargetFullError(status.error)
        if status.error.startswith("MISCONF") or self.failures == ATTEMPTS_MAX:
            raise AdminError(status.error or "the migration failed")
        sleep_unless(self._should_stop, _FIRST_PAUSE_S * 2 ** (self.failures - 1))
        # The slots may have changed hands all the same, so the next attempt starts by looking at their owner.
        raise UnstableClusterError(status.error or "the migration failed")

    def _show(self, sent: Volume, slots: int = 0) -> None:
        self._progress.add(keys=sent.keys - self._shown.keys, slots=slots, size=sent.size - self._shown.size)
        self._shown = sent


def _raise_if_unsupported(error: str) -> None:
    for text, hint in _CANNOT_MIGRATE.items():
        if text in error and _SECRET_DIFFERS not in error:
            raise UnsupportedError(error.removesuffix(".") + hint)


def _used_memory(client: Client) -> int:
    with suppress(ServerError):  # The user may lack the permission for INFO.
        return int(info(client, "memory").get("used_memory", 0))
    return 0
