"""The faults that `--archive` adds to those of the cluster.

- The archiver is killed, stopped, suspended, or cut off from some nodes.
- The clock of the archiver, of one node, of all nodes or of all machines jumps, and comes back.
- The answers of some nodes come late, while their streams flow.
- The storage is slow, fails, loses answers, loses or damages an object, or is unmounted.
- While slots move, the source and the target are suspended, killed or late together, or all nodes are killed.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from starling.tools.lib.archives import names
from starling.tools.sim.history.archive.archiver import HOST, Archiver
from starling.tools.sim.history.archive.storage import FAILING, LOSING_ANSWERS, SLOW, Storage
from starling.tools.sim.history.faults import Faults
from starling.tools.sim.history.machines import Machine
from starling.tools.sim.history.state import RunState
from starling.tools.sim.history.survival import may_disturb

_DURATIONS_MS = (100, 400, 800, 1500, 2500)
_STEPS_MS = (3000, 3_600_000, 400 * 86_400_000)
_WATCH_MS = 5
_AIMED_SHARE = 0.4
_SEGMENTS_MIN = 4
"""An archiver refuses to continue an archive of which no segment can be read."""


class ArchiveFaults:
    """Each fault ends by itself."""

    def __init__(self, state: RunState, faults: Faults, archiver: Archiver, storage: Storage) -> None:
        self._state, self._faults, self._archiver, self._storage = state, faults, archiver, storage
        self._random = state.random("archive faults")
        self._is_moving = self._is_unmounted = False
        self.end_ms = 0
        """When the last fault ends."""

    def start(self) -> None:
        state, rng = self._state, self._random
        table: dict[str, Callable[[int], object]] = {
            "archiver killed": self._archiver.kill,
            "archiver stopped": lambda _: self._archiver.terminate(),
            "archiver suspended": self._archiver.pause,
            "archiver cut off": lambda ms: self._faults.network.cut(self._some_nodes(), ms, [HOST]),
            "late answers": lambda ms: self._delay(self._some_nodes(), ms),
            "clock step": self._step_clocks,
            "object lost": lambda _: self._spoil(is_lost=True),
            "object damaged": lambda _: self._spoil(is_lost=False),
            "storage unmounted": self._unmount,
        }
        table |= {f"storage {each}": partial(self._impair, each) for each in (SLOW, FAILING, LOSING_ANSWERS)}
        # With a few kinds in each run, they meet each other and recur.
        chosen = {
            name: table[name] for name in (*rng.sample(sorted(table), rng.randint(1, 5)), "late answers")
        }
        state.repeat(partial(rng.uniform, 50, rng.choice((1000, 2000, 4000))), partial(self._inject, chosen))
        state.repeat(lambda: _WATCH_MS, self._watch_moves)

    def _inject(self, table: dict[str, Callable[[int], object]]) -> None:
        state, rng = self._state, self._random
        if may_disturb(state):
            name, duration_ms = rng.choice([*table]), rng.choice(_DURATIONS_MS)
            state.note("FAULT", f"{name} ({duration_ms} ms)")
            state.hits[f"archive: {name}"] += 1
            self.end_ms = max(self.end_ms, state.now_ms + duration_ms)
            table[name](duration_ms)

    def _some_nodes(self) -> list[Machine]:
        rng, machines = self._random, self._state.machines()
        return rng.sample(machines, min(len(machines), rng.choice((1, 2, 3, len(machines)))))

    def _delay(self, machines: Sequence[Machine], duration_ms: int) -> None:
        self._state.note("FAULT", "late:", machines)
        for each in machines:
            self._archiver.distortions.late_until_ms[each.host] = self._state.now_ms + duration_ms

    def _step_clocks(self, duration_ms: int) -> None:
        rng, clocks_ms = self._random, self._archiver.distortions.clocks_ms
        if clocks_ms:
            return
        nodes = [each.host for each in self._state.machines()]
        hosts = rng.choice(([HOST], [HOST], [rng.choice(nodes)], nodes, [HOST, *nodes]))
        step_ms = rng.choice(_STEPS_MS) * rng.choice((-1, 1))
        self._state.note("FAULT", f"the clocks of {' '.join(hosts)} jump by {step_ms} ms")
        clocks_ms |= dict.fromkeys(hosts, step_ms)
        self._state.later(duration_ms, clocks_ms.clear)

    def _impair(self, condition: str, duration_ms: int) -> None:
        self._storage.conditions.append(condition)
        self._state.later(duration_ms, partial(self._storage.conditions.remove, condition))

    def _spoil(self, *, is_lost: bool) -> None:
        storage, rng = self._storage, self._random
        if len(storage.entries(names.LOG) | storage.entries(names.MERGED)) < _SEGMENTS_MIN:
            return
        # An operator must repair a damaged description.
        name = rng.choice(sorted(each for each in storage.objects if is_lost or "/" in each))
        self._state.note("FAULT", f"that is {name}")
        data, storage.has_lost_data = bytearray(storage.objects.pop(name)[0]), True
        if not is_lost:
            data[at := rng.randrange(len(data))] ^= 1 << rng.randrange(8)
            storage.put(name, bytes(data[: rng.choice((at + 1, None, None))]))

    def _unmount(self, duration_ms: int) -> None:
        """The archiver writes to the empty mount point, and the next mount hides those objects."""
        storage, mounted = self._storage, self._storage.objects

        def mount() -> None:
            storage.objects, self._is_unmounted = mounted, False

        if not self._is_unmounted:
            storage.objects, storage.has_lost_data, self._is_unmounted = {}, True, True
            self._state.later(duration_ms, mount)

    def _watch_moves(self) -> None:
        state, rng = self._state, self._random
        moving = [
            each
            for each in state.cluster.hosts
            if (core := each.core).migrating or core.importing or core.slot_map.own_migrations
        ]
        if moving and not self._is_moving:
            state.hits["archive: slot moves"] += 1
            if rng.random() < _AIMED_SHARE:
                state.later(rng.uniform(0, rng.choice((5, 50, 400))), partial(self._strike_move, moving))
        self._is_moving = bool(moving)

    def _strike_move(self, moving: list[Machine]) -> None:
        state, faults = self._state, self._faults
        if pair := [each for each in state.running() if each in moving or each.host in faults.targets]:
            table: dict[str, Callable[[int], object]] = {"move answered late": partial(self._delay, pair)}
            if "pause" in state.kinds:
                table["move suspended"] = partial(faults.supervisor.pause, pair)
            if "crash" in state.kinds:
                table["move killed"] = partial(faults.black_out, pair)
                table["all killed in a move"] = partial(faults.black_out, state.running())
            self._inject(table)
