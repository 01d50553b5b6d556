"""A node's side of `starling check --data`, which protocol/data_check.py describes.

The primary forks and puts a marker into the replication stream. Each replica forks when it reaches the
marker, so all children digest the data of the same offset, however far the replicas lag.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import field
from functools import partial

from starling.cluster.core import client_addresses
from starling.cluster.node.replication.host import ReplicaHost
from starling.cluster.node.runtime.errors import RESOURCE_ERRORS, error_text
from starling.cluster.node.world import Child
from starling.cluster.session.session import Session
from starling.cluster.spec.errors import SYNTAX, CommandError
from starling.cluster.store.data_summary import DataSummary
from starling.protocol.data_check import BUCKETS, DONE, OPTION, RUNNING, WAITING
from starling.protocol.integers import parse_integer
from starling.protocol.resp.types import OK, Reply
from starling.protocol.values import mutable

_TOKEN_BYTES_MAX = 64


@mutable
class _Job:
    """A summary or, with `buckets`, a listing. It lasts until `session` has read the result or is closed."""

    session: Session
    marker: bytes
    buckets: set[int]
    replication_id: bytes
    data_generation: int
    state: bytes = WAITING
    error: str = ""
    child: Child | None = None
    keys_done: int = 0
    keys_total: int = 0
    chunks: list[bytes] = field(default_factory=list)

    def record_report(self, keys_done: int, cow_bytes: int) -> None:
        del cow_bytes
        self.keys_done = keys_done

    def ended(self, failure: str) -> None:
        self.state, self.child = DONE, None
        self.error = failure and f"ERR Can't digest the data: {failure}"


class DataCheck:
    """Executes REPLCONF data-check. There is one job at a time, so checks add at most one child."""

    def __init__(self, host: ReplicaHost, reconnect: Callable[[], None]) -> None:
        """`reconnect` replaces this replica's connection to its primary."""
        self._host = host
        self._replication, self._replica_side = host.replication, host.server.replica_side
        self._reconnect = reconnect
        self._job: _Job | None = None

    def handle(self, session: Session, args: list[bytes]) -> Reply:
        """Raises CommandError."""
        host, replication, core = self._host, self._replication, self._host.server.core
        match [*map(bytes.lower, args[:1]), *args[1:]]:
            case [b"prepare", replication_id, token, *buckets] if len(token) <= _TOKEN_BYTES_MAX:
                self._prepare(session, replication_id, token, buckets)
            case [b"start"]:
                # This request may be part of a transaction, or have interrupted a script.
                start = partial(self._start, self._job_of(session))
                host.world.call_at(host.world.now_ms(), partial(host.engine.when_idle, start))
            case [b"poll"]:
                return self._poll(self._job_of(session))
            case [b"resync", replication_id]:
                self._resync(session, replication_id)
                return replication.data_generation
            case [b"generation"]:
                is_settled = self._replica_side.link_up and not self._replica_side.link.wants_full_sync
                return replication.data_generation if is_settled else None
            case [b"address"] if core is not None:
                node = core.settings, core.me, session.origin
                return [client_addresses.ip(*node).encode(), client_addresses.port(*node)]
            case _:
                raise CommandError(SYNTAX)
        return OK

    def tick(self) -> None:
        """Ends the job of a client that is gone."""
        if self._job is not None and self._host.clients.of(self._job.session) is None:
            self.stop()

    def stop(self) -> None:
        job, self._job = self._job, None
        self._replica_side.awaited_marker = b""
        if job is not None and job.child is not None:
            job.child.kill()

    def _obstacle(self, replication_id: bytes) -> str:
        """Returns an error unless this node writes or applies the stream with this ID."""
        replication = self._replication
        if self._host.server.loading or self._replica_side.syncing:
            return "TRYAGAIN it is syncing or loading its data"
        if replication.is_stale:
            return "TRYAGAIN its link to the primary is down"
        if replication.id.encode() != replication_id:
            return "TRYAGAIN its primary has changed"
        return ""

    def _prepare(self, session: Session, replication_id: bytes, token: bytes, args: list[bytes]) -> None:
        buckets = set(map(_bucket, args))
        self.tick()
        if self._job is not None and self._job.session is not session:
            raise CommandError(f"TRYAGAIN the client at {self._job.session.address} is running another check")
        if error := self._obstacle(replication_id):
            raise CommandError(error)
        self.stop()
        marker = self._replica_side.awaited_marker = b"%b:%b:" % (OPTION, token)
        self._job = _Job(session, marker, buckets, replication_id, self._replication.data_generation)

    def _job_of(self, session: Session) -> _Job:
        if self._job is None or self._job.session is not session:
            raise CommandError("ERR This connection has not prepared a data check")
        return self._job

    def _start(self, job: _Job) -> None:
        if job is not self._job or job.state != WAITING:
            return
        # During a handover, the replica is waiting for an offset that must not move.
        if self._replication.primary is not None or self._replication.offset_frozen:
            job.error = "TRYAGAIN it is failing over"
            return
        now_ms = self._host.clock.refresh()
        # Redis ignores a capability that it does not know.
        self._replication.feed_control([b"REPLCONF", b"capa", b"%b%d" % (job.marker, now_ms)])
        self._fork(job, now_ms)

    def marker_reached(self, marker: bytes) -> None:
        job = self._job
        if job is not None and job.state == WAITING:
            self._fork(job, parse_integer(marker.removeprefix(job.marker)) or 0)

    def _fork(self, job: _Job, now_ms: int) -> None:
        job.state, job.keys_total = RUNNING, self._host.server.stored_count()
        try:
            produce = partial(self._digest, job, now_ms)
            job.child = self._host.world.fork_stream(produce, job.chunks.append, job.ended, job)
        except RESOURCE_ERRORS as error:
            job.ended(error_text(error))

    def _digest(self, job: _Job, now_ms: int) -> Iterator[bytes]:
        """Runs in the child."""
        server = self._host.server
        libraries = {name.encode(): each.code for name, each in server.scripting.libraries.by_name.items()}
        data = DataSummary(server.databases, libraries, now_ms)
        for chunk in data.listing(job.buckets) if job.buckets else data.summary():
            job.keys_done += 1
            yield chunk

    def _poll(self, job: _Job) -> Reply:
        if job.state == WAITING and not job.error:
            job.error = self._obstacle(job.replication_id)
            if job.data_generation != self._replication.data_generation:  # The sync may skip the marker.
                job.error = "TRYAGAIN it has started a full sync"
        error = job.error
        if error or job.state == DONE:
            self.stop()
        if error:
            raise CommandError(error)
        result = b"".join(job.chunks) if job.state == DONE else b""
        return [
            job.state,
            self._replication.offset,
            min(job.keys_done, job.keys_total),
            job.keys_total,
            result,
        ]

    def _resync(self, session: Session, replication_id: bytes) -> None:
        """Requests a full sync. The replica keeps its data and offset until the snapshot has arrived, so it
        can still be elected if the primary dies.
        """
        if self._replication.primary is None:
            raise CommandError("ERR This node is not a replica")
        if error := self._obstacle(replication_id):
            raise CommandError(error)
        self._host.log("notice", f"Full resync requested by the client at {session.address}")
        self._replica_side.link.wants_full_sync = True
        self._reconnect()


def _bucket(text: bytes) -> int:
    number = parse_integer(text)
    if number is None or not 0 <= number < BUCKETS:
        raise CommandError("ERR Invalid bucket")
    return number
