"""The primary's side of a full sync: produces an RDB snapshot and sends it to replicas.

A forked child takes the snapshot at the replication offset that `+FULLRESYNC` announces. A replica with an
RDB channel gets later writes at once. For any other they stay in the backlog until the snapshot is sent. All
replicas that are waiting at the time of the fork and want the same RDB contents and version share it.
The fork is postponed so that more can join (sync_sharing.py); a late replica waits for the next one.

With `repl-diskless-sync`, the child's output goes straight to the replicas, at the pace of the slowest.
Without it, or if a replica does not support the EOF marker, the child writes the RDB file, which is then sent
from disk. In both cases only a few megabytes per replica are buffered.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Callable, Iterator
from functools import partial

from starling.cluster.node.clients.connections import ClientConnection
from starling.cluster.node.persistence.snapshots.child_progress import RDB
from starling.cluster.node.replication.channel import ReplicaChannel
from starling.cluster.node.replication.host import ReplicaHost
from starling.cluster.node.replication.sync_sharing import Lag, gathering_ms, is_server
from starling.cluster.node.replication.version_probe import VersionProbe, can_probe
from starling.cluster.node.runtime.errors import RESOURCE_ERRORS, error_text, run_guarded
from starling.cluster.node.world import Child, Timer
from starling.cluster.replication.primary import (
    DATA,
    NO_PROBE,
    PROBE_WANTED,
    PROBED,
    PROBING,
    RDB_PARTS,
    SEND_BULK,
    WAIT_BGSAVE,
    Replica,
)
from starling.cluster.store.dump import newest_value
from starling.protocol.psync import FullResync
from starling.protocol.rdb import versions
from starling.protocol.value_types import needed_version, type_names

UNSENT_BYTES_PAUSE = 8 << 20
"""Producing the snapshot pauses while a replica has more than this many unsent bytes."""
POLL_MS = 10
PART_BYTES = 256 * 1024
SLOW_REPLICAS_MAX = 64


class SyncJob:
    """One full sync in progress: the forked child that writes the snapshot, what it includes (`parts`: keys,
    functions or both), and the replicas that receive it. `version` is their RDB version, if known.
    """

    def __init__(
        self, channels: list[ReplicaChannel], marker: bytes, parts: frozenset[str], now_ms: int
    ) -> None:
        self.began_ms = now_ms
        self.lags: defaultdict[ReplicaChannel, Lag] = defaultdict(Lag)
        self.channels = channels
        self.parts = parts
        self.version = channels[0].replica.snapshot_version
        self.marker = marker
        self.child: Child | None = None
        self.is_paused = self.writes_file = False


class SyncSender:
    """Runs the full syncs of a primary, one fork at a time.

    `channels` holds all replica connections. The `flush` callback sends the pending replication stream. The
    `done` callback marks a replica as online once the whole RDB file has been sent to it from disk.
    """

    def __init__(
        self,
        host: ReplicaHost,
        channels: dict[int, ReplicaChannel],
        flush: Callable[[], None],
        done: Callable[[ReplicaChannel], None],
    ) -> None:
        self._host = host
        self._channels = channels
        self._flush = flush
        self._done = done
        self._job: SyncJob | None = None
        self._newest: tuple[int, int, bytes] | None = None
        self._timer: Timer | None = None
        self._is_scheduled = False
        self._waits_for_more = False
        self._slow: deque[tuple[str, int]] = deque(maxlen=SLOW_REPLICAS_MAX)
        """The replicas that were disconnected for holding up others. So that they cannot starve, their next
        sync is apart from the others, and runs to its end.
        """

    def begin_soon(self) -> None:
        """Schedules a full sync for the replicas that are waiting for one."""
        # Start after the current loop iteration, so that replicas that arrive together share a fork.
        if not self._is_scheduled and self._job is None:
            self._is_scheduled = True
            self._host.world.call_at(
                self._host.world.now_ms(), lambda: self._host.engine.when_idle(self._begin)
            )

    def tick(self) -> None:
        """Retries a full sync that was delayed or failed to start. Called by the cron."""
        if self._waits_for_more:
            self.begin_soon()

    def _delay_ms(self, waiting: list[Replica]) -> int:
        """Returns how long the first of these replicas waits for more to share the fork."""
        options = self._host.options
        if 0 < options.repl_diskless_sync_max_replicas <= len(waiting):
            return 0
        if any(each.data is not None and each.data.state.is_flawed for each in waiting):
            return 0  # Sync it at once: whatever has damaged its data may damage ours next.
        is_diskless = options.repl_diskless_sync and all(each.supports_eof for each in waiting)
        if is_diskless and options.repl_diskless_sync_delay:
            return options.repl_diskless_sync_delay * 1000
        return gathering_ms(self._host.server, waiting)

    def stop(self) -> None:
        """Kills the snapshot child at shutdown."""
        if self._job is not None and self._job.child is not None:
            self._job.child.kill()

    def has_finished_sending(self, channel: ReplicaChannel) -> bool:
        """Whether no snapshot is being sent to this replica."""
        return not channel.is_being_sent and (self._job is None or channel not in self._job.channels)

    def is_preparing(self, channel: ReplicaChannel) -> bool:
        """Whether this replica waits for the first byte of its snapshot, and so needs keepalives."""
        job = self._job
        is_saving = job is not None and job.writes_file and channel in job.channels
        return is_saving or channel.replica.state == WAIT_BGSAVE

    def add_rdb_channel(self, channel: ReplicaChannel, connection: ClientConnection) -> None:
        """Makes `connection` carry the snapshot for a replica that was asked to open an RDB channel."""
        channel.rdb_connection, channel.awaits_rdb_channel = connection, False
        main = channel.connection
        channel.replica.unsent_bytes = lambda: main.unsent_bytes() + connection.unsent_bytes()
        self.begin_soon()

    def rdb_channel_closed(self, channel: ReplicaChannel) -> None:
        """Disconnects the replica if its snapshot was not completely sent. Otherwise only the replica knows
        whether all of it has arrived.
        """
        channel.is_being_sent = False
        if self.is_preparing(channel) or not self.has_finished_sending(channel):
            channel.connection.abort()

    def remove(self, channel: ReplicaChannel) -> None:
        """Removes a disconnected replica, and kills the child if it was the last recipient."""
        channel.is_being_sent = False
        if channel.has_rdb_channel:
            channel.rdb_connection.abort()
        job = self._job
        if job is not None and channel in job.channels:
            job.channels.remove(channel)
            if not job.channels and job.child is not None:
                self._host.log("notice", "Diskless rdb transfer, last replica dropped, killing fork child.")
                job.child.kill()

    def _begin(self) -> None:
        self._is_scheduled = False
        if not run_guarded(self._host.world, "the start of a full sync", self._begin_for_waiting):
            self._waits_for_more = True  # tick() tries again.

    def _waiting(self) -> list[ReplicaChannel]:
        return [
            each
            for each in self._channels.values()
            if each.replica.state == WAIT_BGSAVE
            and not each.awaits_rdb_channel
            and each.replica in self._host.server.primary_side.links
        ]

    def _group(self, replica: Replica) -> tuple[object, ...]:
        """Returns a key that is equal for replicas that can share a snapshot."""
        return replica.rdb_parts, replica.snapshot_version, is_server(replica), replica.name in self._slow

    def _begin_for_waiting(self) -> None:
        waiting, world = self._waiting(), self._host.world
        self._waits_for_more = False
        # Replicas that asked before our own full sync began are disconnected when it ends.
        if not waiting or self._job is not None or self._host.replication.data.state.is_discarded:
            return
        due_ms = min(each.progress_ms for each in waiting) + self._delay_ms(
            [each.replica for each in waiting]
        )
        # Wait until there is memory for another child, unless this node is sick and its running child may
        # never end. Polling lets the sync fork before the cron starts the next save.
        if not (self._host.server.health.is_sick or self._host.persistence.rdb.has_memory_for_child()):
            due_ms = max(due_ms, world.now_ms() + POLL_MS)
        if world.now_ms() < due_ms:
            self._waits_for_more = True
            if self._timer is not None:
                self._timer.cancel()
            self._timer = world.call_at(due_ms, self.tick)  # The cron's period may be longer than the delay.
            return
        waiting = self._compatible(waiting)
        if not waiting:
            return
        self._flush()
        parts, version = waiting[0].replica.rdb_parts, waiting[0].replica.snapshot_version
        waiting = [each for each in waiting if self._group(each.replica) == self._group(waiting[0].replica)]
        supports_eof = all(each.replica.supports_eof for each in waiting)
        # A snapshot that is filtered, or in a newer server's format, must not replace our own RDB file.
        is_foreign = version is not None and version > versions.REDIS_7_0
        # A member whose disk has failed must still be able to sync its successor.
        is_sick = self._host.server.core is not None and self._host.server.health.is_sick
        streams = parts != RDB_PARTS or (
            supports_eof and (self._host.options.repl_diskless_sync or is_foreign or is_sick)
        )
        job = SyncJob(
            waiting, b"%040x" % self._host.world.random.getrandbits(160), parts, self._host.world.now_ms()
        )
        if streams:
            self._begin_stream(job)
        else:
            self._begin_file(job)

    def is_identified(self, replica: Replica, *, has_field_expiry: bool) -> bool:
        """Returns whether enough is known about a replica's RDB version. If not, a probe is running.

        `has_field_expiry` says whether the replica is about to get hash field TTLs.
        """
        if replica.probe == NO_PROBE and replica.rdb_version is None and has_field_expiry:
            replica.probe = PROBE_WANTED
        if replica.probe == PROBE_WANTED:
            if can_probe(replica):
                replica.probe = PROBING
                by_tls = self._host.options.tls_replication
                VersionProbe(self._host.world, replica, partial(self._probed, replica), by_tls=by_tls)
            else:
                self._probed(replica, None)
        return replica.probe != PROBING

    def _probed(self, replica: Replica, version: int | None) -> None:
        replica.probe = PROBED
        if version is None:
            self._host.log("warning", f"Can't find out the RDB version of replica {replica.address}.")
            version = self._host.replication.formats.configured or replica.rdb_version
        replica.rdb_version = version
        self.begin_soon()

    def _compatible(self, waiting: list[ReplicaChannel]) -> list[ReplicaChannel]:
        """Returns the replicas that can load this dataset. The others are disconnected, and will retry.

        Redis exits when it loads a hash with field expiry before 7.4, or an array before 8.8. A client that
        only stores the file (`redis-cli --rdb`) is always served.
        """
        has_field_expiry = any(each.has_expiring_fields() for each in self._host.server.databases)
        compatible = []
        for each in waiting:
            replica = each.replica
            loads_data = not replica.rdb_only and DATA in replica.rdb_parts
            needs_support = has_field_expiry and loads_data
            needed = self._needed_version() if loads_data and replica.rdb_version != versions.STARLING else 0
            if not self.is_identified(replica, has_field_expiry=needs_support or needed > 0):
                continue
            if not versions.has_types_of(replica.rdb_version, needed):
                reason = f"there are keys of {type_names(needed)}, which the replica is not known to support"
                self._host.log("warning", f"Replica {replica.address} cannot be synced: {reason}.")
                each.rdb_connection.write(f"-NOMASTERLINK Can't SYNC: {reason}\r\n".encode())
                each.rdb_connection.close()
                continue
            if replica.has_field_expiry or not needs_support:
                compatible.append(each)
                continue
            self._host.log(
                "warning",
                f"Replica {replica.address} cannot be synced: it has not announced support for hash field "
                "expiry (HEXPIRE), which this dataset uses. If it is Redis 7.4 or later, set rdb-format.",
            )
            each.rdb_connection.write(b"-NOMASTERLINK Can't SYNC: there are hashes whose fields expire\r\n")
            each.rdb_connection.close()
        return compatible

    def _needed_version(self) -> int:
        """A refused replica retries every second, so the key that was the reason is looked up first."""
        databases = self._host.server.databases
        if self._newest is not None:
            version, index, key = self._newest
            if (entry := databases[index].stored(key)) and needed_version(entry.value) == version:
                return version
        self._newest = newest_value(databases)
        return self._newest[0] if self._newest else 0

    def _send_fullresync(self, job: SyncJob) -> None:
        """Sends +FULLRESYNC with the snapshot's replication id and offset to each replica."""
        replication = self._host.replication
        for channel in job.channels:
            channel.replica.state = SEND_BULK
            if not channel.replica.rdb_only:
                channel.replica.next_offset = replication.offset + 1
            channel.progress_ms = self._host.world.now_ms()
            if not channel.replica.old_protocol:
                answer = FullResync(replication.id, replication.offset, channel.replica.diverged_at)
                channel.rdb_connection.write(answer.line())

    def _failed(self, job: SyncJob, failure: str) -> None:
        self._job = None
        self._host.log("warning", f"Background RDB transfer error: {failure}")
        for channel in list(job.channels):
            channel.connection.abort()
        self.begin_soon()

    # Diskless sync

    def _begin_stream(self, job: SyncJob) -> None:
        host, self._job = self._host, job
        host.replication.full_sync_started()
        host.log("notice", "Starting BGSAVE for SYNC with target: replicas sockets")
        progress = host.persistence.rdb.track_child()

        def streamed(failure: str) -> None:
            host.persistence.rdb.children.close(progress, RDB)
            self._streamed(failure)

        try:
            job.child = host.world.fork_stream(
                lambda: host.persistence.rdb.snapshot(
                    count=progress.count, parts=job.parts, version=job.version
                ),
                self._chunk,
                streamed,
                progress,
            )
        except RESOURCE_ERRORS as error:
            host.persistence.rdb.children.close(progress, RDB)
            self._failed(job, f"Can't fork: {error_text(error)}")
            return
        host.log("notice", f"Background RDB transfer started by pid {job.child.pid}")
        self._send_fullresync(job)
        for channel in job.channels:
            channel.rdb_connection.write(b"$EOF:%b\r\n" % job.marker)

    def _chunk(self, data: bytes) -> None:
        job = self._job
        if job is None:
            return
        for channel in list(job.channels):
            channel.rdb_connection.write(data)
        self._throttle(job)

    def _throttle(self, job: SyncJob) -> None:
        """Pauses the child while any replica's output is backed up, and resumes it once all have drained."""
        if job is not self._job or job.child is None:
            return
        self._drop_laggards(job)
        is_behind = any(_is_behind(each) for each in job.channels)
        if is_behind and not job.is_paused:
            job.child.pause_reading()
        elif job.is_paused and not is_behind:
            job.child.resume_reading()
        job.is_paused = is_behind
        if is_behind:
            self._host.world.call_at(self._host.world.now_ms() + POLL_MS, lambda: self._throttle(job))

    def _drop_laggards(self, job: SyncJob) -> None:
        """Disconnects the replicas that hold up another one, in this sync or waiting for the next."""
        if self._host.options.repl_diskless_sync_delay:
            return  # The operator prefers fewer forks to faster syncs.
        is_one_idle = any(not each.rdb_connection.unsent_bytes() for each in job.channels)
        for channel in list(job.channels):
            replica, lag = channel.replica, job.lags[channel]
            if not _is_behind(channel):
                lag.resumed()
                continue
            if not is_server(replica) or replica.name in self._slow:
                continue
            lag.add(POLL_MS, channel.rdb_connection.unsent_bytes(), holds_others=is_one_idle)
            if lag.is_excessive(self._host.world.now_ms() - job.began_ms) and (
                is_one_idle or any(is_server(each.replica) for each in self._waiting())
            ):
                self._host.log(
                    "warning",
                    f"Disconnecting replica {replica.address}: it holds up another replica's full sync.",
                )
                self._slow.append(replica.name)
                channel.is_dropped = True
                channel.connection.abort()

    def _streamed(self, failure: str) -> None:
        job = self._job
        if job is None:
            return
        if failure:
            self._failed(job, failure)
            return
        self._job = None
        self._host.log("notice", "Background RDB transfer terminated with success")
        for channel in list(job.channels):
            if channel.replica.name in self._slow:
                self._slow.remove(channel.replica.name)
            channel.rdb_connection.write(job.marker)
            self._host.log(
                "notice",
                f"Streamed RDB transfer with replica {channel.replica.address} succeeded (socket). "
                "Waiting for REPLCONF ACK from slave to enable streaming",
            )
        self.begin_soon()

    # Disk-based sync

    def _begin_file(self, job: SyncJob) -> None:
        host = self._host
        if host.persistence.rdb.is_busy:
            host.log(
                "notice", "Can't attach the replica to the current BGSAVE. Waiting for next BGSAVE for SYNC"
            )
            host.persistence.rdb.when_idle(self.begin_soon)
            return
        self._job, job.writes_file = job, True
        host.replication.full_sync_started()
        host.log("notice", "Starting BGSAVE for SYNC with target: disk")
        failure = host.persistence.rdb.save_in_background(
            lambda failure: self._saved(job, failure), job.version
        )
        if failure:
            self._failed(job, failure)
            return
        self._send_fullresync(job)

    def _saved(self, job: SyncJob, failure: str) -> None:
        if failure:
            self._failed(job, failure)
            return
        self._job = None
        files, name = self._host.world.files, self._host.options.dbfilename
        for channel in list(job.channels):
            try:
                size = files.size_bytes(name) or 0
                channel.rdb_connection.write(b"$%d\r\n" % size)
                channel.is_being_sent = True
                self._send(channel, files.read_parts(name, PART_BYTES))
            except RESOURCE_ERRORS as error:
                self._host.log("warning", f"Failed to open/stat DB file after BGSAVE: {error_text(error)}")
                channel.connection.abort()
        self.begin_soon()

    def _send(self, channel: ReplicaChannel, parts: Iterator[bytes]) -> None:
        """Sends the RDB file until the replica's output is backed up, and continues from a timer."""
        while channel.is_being_sent and not _is_behind(channel):
            try:
                part = next(parts, None)
            except RESOURCE_ERRORS as error:
                self._host.log("warning", f"Read error sending DB to replica: {error_text(error)}")
                channel.connection.abort()
                return
            if part is None:
                channel.is_being_sent = False
                if not channel.replica.rdb_only:
                    self._done(channel)
                return
            channel.rdb_connection.write(part)
        if channel.is_being_sent:
            world = self._host.world
            world.call_at(world.now_ms() + POLL_MS, lambda: self._send(channel, parts))


def _is_behind(channel: ReplicaChannel) -> bool:
    return channel.rdb_connection.unsent_bytes() > UNSENT_BYTES_PAUSE
