"""Tracks the progress of forked children for INFO: keys written and copy-on-write memory."""

from __future__ import annotations

from starling.cluster.node.persistence.delays import pause
from starling.cluster.node.world import World

RDB, AOF = "rdb", "aof"


class ChildProgress:
    """The progress of one forked child. The child calls count() on its own copy of this object, and the
    parent calls record_report() with the values that the child sends.
    """

    def __init__(self, world: World, keys_total: int, delay_us: int) -> None:
        self._world = world
        self._delay_us = delay_us
        self.keys_total = keys_total
        self.keys_done = 0
        self.cow_bytes = self.cow_peak_bytes = 0
        self._reported_ms: int | None = None
        self._began_ms = world.now_ms()

    @property
    def silent_ms(self) -> int:
        """How long the child has reported nothing, or 0 if it sleeps on purpose."""
        return 0 if self._delay_us else self._world.now_ms() - (self._reported_ms or self._began_ms)

    def count(self, keys: int) -> None:
        """Counts written keys and applies rdb-key-save-delay. Runs in the child."""
        self.keys_done += keys
        pause(self._world, keys, self._delay_us)

    def record_report(self, keys_done: int, cow_bytes: int) -> None:
        """Stores the child's report of the keys written so far and of its copy-on-write memory."""
        self.keys_done, self.cow_bytes = keys_done, cow_bytes
        self.cow_peak_bytes = max(self.cow_peak_bytes, cow_bytes)
        self._reported_ms = self._world.now_ms()

    def info_fields(self) -> dict[str, str | int]:
        """Returns the `current_*` fields of INFO persistence."""
        age_ms = self._world.now_ms() - self._reported_ms if self._reported_ms is not None else 0
        share = self.keys_done / self.keys_total if self.keys_total else 0.0
        return {
            "current_cow_peak": self.cow_peak_bytes,
            "current_cow_size": self.cow_bytes,
            "current_cow_size_age": age_ms // 1000,
            "current_fork_perc": f"{100 * share:.2f}",
            "current_save_keys_processed": self.keys_done,
            "current_save_keys_total": self.keys_total,
        }


class ChildTracker:
    """Tracks the running children, and the copy-on-write size of the last RDB and AOF children."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._open: list[ChildProgress] = []
        self._last_bytes = {RDB: 0, AOF: 0}

    @property
    def is_running(self) -> bool:
        return bool(self._open)

    @property
    def silent_ms(self) -> int:
        """How long no running child has reported progress."""
        return min((each.silent_ms for each in self._open), default=0)

    def open(self, keys_total: int, delay_us: int = 0) -> ChildProgress:
        """Starts tracking a child process that is about to be forked, and returns its progress object.
        `delay_us` is rdb-key-save-delay, the time that the child sleeps per key.
        """
        progress = ChildProgress(self._world, keys_total, delay_us)
        self._open.append(progress)
        return progress

    def close(self, progress: ChildProgress, kind: str) -> None:
        """Stops tracking a child that has exited or could not be forked."""
        if progress in self._open:
            self._open.remove(progress)
            self._last_bytes[kind] = progress.cow_bytes

    def info_fields(self) -> dict[str, str | int]:
        """Returns the INFO persistence fields about children. If several are running, the newest is shown."""
        fields: dict[str, str | int] = self._open[-1].info_fields() if self._open else {}
        fields["rdb_last_cow_size"] = self._last_bytes[RDB]
        fields["aof_last_cow_size"] = self._last_bytes[AOF]
        return fields
