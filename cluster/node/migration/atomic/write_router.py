"""Passes the node's writes to the migrations whose slots they change."""

from __future__ import annotations

from starling.cluster.engine.engine import Engine
from starling.cluster.engine.propagate import Write
from starling.cluster.node.migration.atomic.exporting import ExportJob
from starling.cluster.node.migration.atomic.job import Job
from starling.cluster.server.server import Server
from starling.cluster.session.session import NO_KEYS, SEVERAL_SLOTS
from starling.protocol.gossip import slotset
from starling.protocol.keyslot import key_slot


class WriteRouter:
    """Observes all writes while a migration is running, and costs nothing otherwise."""

    def __init__(self, server: Server, engine: Engine) -> None:
        self._server = server
        self._engine = engine
        self._jobs: list[Job] = []
        self._by_slot: dict[int, Job] = {}

    def add(self, job: Job) -> None:
        self._jobs.append(job)
        self._by_slot |= dict.fromkeys(slotset.to_slots(job.task.slots), job)
        self._engine.observe_writes(self._route)

    def remove(self, job: Job) -> None:
        if job in self._jobs:
            self._jobs.remove(job)
            self._by_slot = {slot: each for slot, each in self._by_slot.items() if each is not job}
            if not self._jobs:
                self._engine.observe_writes(None)

    def _route(self, commands: list[Write]) -> None:
        """Takes the commands of one request. Those of one migration stay together as a transaction."""
        routed: dict[Job, list[Write]] = {}
        try:
            for database, argv in commands:
                slot = self._engine.slot_of(argv)
                if slot == NO_KEYS:
                    self._without_keys(database, argv)
                elif not self._server.is_spread(database):
                    continue
                elif slot == SEVERAL_SLOTS:
                    self._across_slots(argv)
                elif (job := self._by_slot.get(slot)) is not None:
                    routed.setdefault(job, []).append((database, argv))
            for job, writes in routed.items():
                if isinstance(job, ExportJob):
                    job.add_writes(writes)
                else:
                    job.abort("A command on the target changed a slot that was being imported")
        except MemoryError:
            self._abort_all("OOM The source ran out of memory for the buffered writes")

    def _without_keys(self, database: int, argv: list[bytes]) -> None:
        spec = self._engine.lookup_propagated(argv)
        if spec is None:
            self._abort_all("A write is propagated as an unknown command")
        elif spec.name == "flushall" or (spec.name == "flushdb" and self._server.is_spread(database)):
            self._abort_all("The data was flushed")
        elif spec.name.startswith("function|"):
            for job in self._jobs:
                if isinstance(job, ExportJob):
                    job.libraries_changed()

    def _across_slots(self, argv: list[bytes]) -> None:
        spec = self._engine.lookup_propagated(argv)
        for key in spec.keys(argv) if spec is not None else ():
            if (job := self._by_slot.get(key_slot(key))) is not None:
                job.abort("A command wrote to keys in several slots")

    def _abort_all(self, reason: str) -> None:
        for job in list(self._jobs):
            job.abort(reason)
