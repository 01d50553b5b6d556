"""Implements MIGRATE: keys are dumped here, restored on the target, and then deleted here.

No write is lost, because the keys are in `server.in_transfer` for the whole transfer and the engine postpones
every request that touches them. When the transfer ends, a postponed request is routed again: it either finds
the key still here or is redirected to the target with ASK.

Failure cases:

- The target's reply is lost, late or ambiguous, so it may or may not have a copy. The local key is kept and
  served. In a migrating slot, the key is marked as in doubt (see in_doubt.py), so that the target's
  copy is never served. Otherwise, as in Redis, the next attempt gets BUSYKEY or overwrites the copy with
  REPLACE.
- Both nodes have an AOF and lose power. This node deletes its keys only after the target's fsync.
- This node is demoted during the transfer. It deletes nothing, because its new primary has the keys and
  decides.
- The slot and its keys are taken away during the transfer. There is nothing left to delete.

In each case, every key exists on at least one of the two nodes, and the slot's owner has the version that is
served.
"""

from __future__ import annotations

from functools import partial
from typing import Final, Protocol

import hiredis

from starling.cluster.engine.engine import Engine
from starling.cluster.node.runtime.errors import run_guarded
from starling.cluster.node.world import Link, Timer, World
from starling.cluster.replication.replication import Replication
from starling.cluster.server.host import Migration
from starling.cluster.server.migration.partner import is_partner
from starling.cluster.server.migration.restore_tokens import RETURNING, TOKEN_OPTION, restore_token
from starling.cluster.server.server import Server
from starling.cluster.session.session import Session
from starling.cluster.session.waits import Wait, WaitReason
from starling.cluster.spec.options import ServerOptions
from starling.cluster.spec.uncertain import Uncertain, invites_resend, is_uncertain
from starling.cluster.store import dump
from starling.protocol.archiving import MOVED_DEL
from starling.protocol.keyslot import key_slot
from starling.protocol.rdb import probe, versions
from starling.protocol.rdb.errors import quote_key
from starling.protocol.resp.primitives import encode_command
from starling.protocol.resp.types import OK, ErrorReply, Reply

IDLE_MS_MAX = 10_000
IDLE_LINKS_MAX = 64
SYNC_WAIT_MS = 1
PAUSED_RETRY_MS = 10
FAILOVER_WAIT_MS = 1000
"""How long a MIGRATE with a silent target may hold up a CLUSTER FAILOVER."""
_UNCERTAIN_IN_2_0: Final = (
    b"NOREPLICAS Not enough replicas have",
    b"NOREPLICAS What",
    b"MISCONF The write",
)
"""What a target of release 2.0 answers instead of UNCERTAIN."""
REFUSED = "Connection refused"
_NOTHING: Final = object()


class TransferHost(Protocol):
    """The attributes and methods of the server node (ServerNode) that MIGRATE needs."""

    world: World
    options: ServerOptions
    server: Server
    engine: Engine
    replication: Replication

    def after_requests(self) -> None: ...


class TargetConnection:
    """A connection to the node that MIGRATE sends keys to. It serves one MIGRATE at a time and is cached for
    reuse. `version` is the node's RDB version, or None if it has not been probed.
    """

    def __init__(self, address: tuple[str, int]) -> None:
        self.address = address
        self.link: Link | None = None
        self.database = 0
        self.version: int | None = None
        self.transfer: Transfer | None = None
        self.idle_since_ms = 0
        self._reader = hiredis.Reader(notEnoughData=_NOTHING)

    def connected(self, link: Link) -> None:
        self.link = link
        if self.transfer is not None:
            self.transfer.connected()
        else:
            link.abort()

    def received(self, data: bytes) -> None:
        """Parses the target's replies, and passes them to the MIGRATE that is using this connection."""
        if self.transfer is not None:
            self.transfer.note_progress()
        try:
            self._reader.feed(data)
            while (reply := self._reader.gets()) is not _NOTHING:
                if self.transfer is None:
                    self.abort()
                    return
                self.transfer.replied(reply)
        except hiredis.ProtocolError:
            self.abort()

    def closed(self, reason: str) -> None:
        was_connected, self.link = self.link is not None, None
        if self.transfer is not None:
            self.transfer.lost(reason, was_connected=was_connected)

    def abort(self) -> None:
        """Closes the connection immediately."""
        if self.link is not None:
            self.link.abort()


class Transfer:
    """One MIGRATE command in progress."""

    def __init__(self, transfers: Transfers, session: Session, request: Migration) -> None:
        self._transfers = transfers
        self._host = transfers.host
        self._session = session
        self._request = request
        self._database = self._host.server.databases[request.source_database]
        self._target: TargetConnection
        self._is_reused = False
        self._payload_bytes = 0
        self._awaited: list[bytes | None] = []
        self._probe_replies: list[str] | None = None
        self._moved: list[bytes] = []
        self._unclear: list[bytes] = []
        self._slot = key_slot(request.keys[0])
        core, is_spread = self._host.server.core, self._host.server.is_spread(request.source_database)
        self._target_id = core.migrating.get(self._slot, "") if core is not None and is_spread else ""
        self._token_args: list[bytes] = []
        self._error: ErrorReply | None = None
        self._setup_failed = self._awaits_fsync = False
        self._has_received = False
        self._demotions = transfers.demotions
        self._is_over = False
        self._progress_ms = self._host.world.now_ms()

    @property
    def due_ms(self) -> int:
        """The monotonic time at which this MIGRATE times out, unless the target sends more data."""
        return self._progress_ms + self._request.timeout_ms

    @property
    def _was_demoted(self) -> bool:
        """Whether we were demoted meanwhile, even briefly, so another primary may have changed the keys."""
        return self._demotions != self._transfers.demotions

    def _is_awaited(self) -> bool:
        """Returns whether a CLUSTER FAILOVER is waiting for this MIGRATE before it fixes its offset."""
        core = self._host.server.core
        return core is not None and core.is_failing_over

    def has_lost_target(self) -> bool:
        """Whether the node that the slot was migrating to has failed or been replaced, or is too slow for a
        manual failover to wait for.
        """
        core = self._host.server.core
        if self._is_awaited() and self._host.world.now_ms() >= self._progress_ms + FAILOVER_WAIT_MS:
            return True
        target = core.members.get(self._target_id) if core is not None else None
        if core is None or target is None:
            return False
        return target.fail_holds() or core.migrating.get(self._slot, self._target_id) != self._target_id

    def start(self) -> None:
        """Makes other requests for the keys wait, and connects to the target or reuses a connection."""
        self._host.server.in_transfer.update(self._request.keys)
        self._take_link(self._transfers.take_cached((self._request.host, self._request.port)))

    def _take_link(self, cached: TargetConnection | None) -> None:
        self._is_reused = cached is not None
        if cached is not None:
            self._target = cached
            cached.transfer = self
            self.connected()
            return
        self._target = TargetConnection((self._request.host, self._request.port))
        self._target.transfer = self
        self._host.world.connect(
            self._request.host,
            self._request.port,
            self._target,
            timeout_ms=self._request.timeout_ms,
            by_tls=self._host.options.tls_cluster,
        )

    def connected(self) -> None:
        """Sends the keys, after asking for the target's RDB version if their encoding depends on it."""
        if self._is_over or self._target.link is None:
            self._target.abort()
            return
        self._progress_ms = self._host.world.now_ms()
        self._awaited, self._probe_replies = [], None
        self._token_args = self._transfers.token_args(self._slot, self._request)
        if self._token_args:  # The target is a member of our cluster.
            self._target.version = versions.STARLING
        if self._target.version is None and any(map(self._depends_on_version, self._request.keys)):
            self._probe_replies = []
            self._target.link.write(b"".join(map(encode_command, [*self._login(), *probe.REQUESTS])))
        else:
            self._send_keys(self._target.link)

    def _depends_on_version(self, key: bytes) -> bool:
        entry = self._database.peek(key)
        newest = (versions.VALKEY_9, versions.REDIS_8_8)
        return entry is not None and any(dump.value_needs(entry.value, version) for version in newest)

    def _login(self) -> list[list[bytes]]:
        """Returns the AUTH command, if one is needed."""
        user, password = self._request.user, self._request.password
        return [] if password is None else [[b"AUTH", *([] if user is None else [user]), password]]

    def _probe_replied(self, replies: list[str], reply: object) -> None:
        replies.append(str(reply))
        if len(replies) == len(self._login()) + len(probe.REQUESTS) and self._target.link is not None:
            self._probe_replies = None
            self._target.version = probe.version_from(replies[-len(probe.REQUESTS) :])
            self._send_keys(self._target.link)

    def _send_keys(self, link: Link) -> None:
        """Sends AUTH, SELECT and all RESTORE commands as one pipeline."""
        request, out = self._request, bytearray()
        in_doubt = () if request.copy else self._host.server.slot_state.in_doubt.of_open_slot(self._slot)
        for login in self._login():
            out += encode_command(login)
            self._awaited.append(None)
        if request.database != self._target.database:
            out += encode_command([b"SELECT", b"%d" % request.database])
            self._awaited.append(None)
        for key in request.keys:
            command = self._restore(key, (request.source_database, key) in in_doubt)
            if command:
                out += command
                self._awaited.append(key)
        self._awaited.reverse()
        self._awaits_fsync = bool(self._awaited) and self._needs_fsync()
        if self._awaits_fsync:
            out += encode_command([b"WAITAOF", b"1", b"0", b"0"])
        self._payload_bytes = len(out)
        link.write(out)
        if not self._awaited:
            # No key is left to send. Finish from a timer, because the MIGRATE command has not returned yet.
            self._host.world.call_at(self._host.world.now_ms(), partial(self._end, keeps_link=True))

    def _needs_fsync(self) -> bool:
        """Returns whether our DEL could reach the disk before the target's RESTORE. Only the other node
        in a slot's migration is asked, because it fsyncs imported keys at once, whatever its `appendfsync`.
        """
        return bool(self._token_args) and not self._request.copy and self._host.options.appendonly

    def _restore(self, key: bytes, is_in_doubt: bool) -> bytes:
        """Encodes the RESTORE command that MIGRATE sends for a key. Returns b"" if the key no longer exists,
        or if the target cannot hold it.

        `is_in_doubt` means that an earlier, failed MIGRATE may have left a copy on the target node. If such a
        key no longer exists here, the result is a command that deletes the target's copy.
        """
        entry = self._database.peek(key)
        if entry is None and is_in_doubt:
            # RESTORE with a TTL in the past deletes the target's copy, and unlike DEL needs no further ACL
            # permission.
            args = [key, b"1", dump.dump(b""), b"REPLACE", b"ABSTTL", *self._token_args]
            return encode_command([b"RESTORE-ASKING", *args])
        if entry is None:
            return b""
        ttl_ms = max(1, entry.expire_ms - self._host.server.host.unix_us() // 1000) if entry.expire_ms else 0
        version = self._target.version
        if (
            version is not None
            and not versions.has_field_expiry(version)
            and dump.has_field_expiry(entry.value)
        ):
            refusal = f"ERR Target instance does not support the hash field TTLs of key {quote_key(key)}"
            self._error = self._error or ErrorReply(refusal.encode())
            return b""
        version = versions.REDIS_7_0 if version is None else version
        payload = dump.dump(entry.value, compress=self._host.options.rdbcompression, version=version)
        name = b"RESTORE-ASKING" if self._host.server.is_spread(self._request.source_database) else b"RESTORE"
        in_doubt = self._host.server.slot_state.in_doubt
        is_newer = is_in_doubt and in_doubt.may_replace((self._database.index, key))
        replace = [b"REPLACE"] if self._request.replace or is_newer else []
        return encode_command([name, key, b"%d" % ttl_ms, payload, *replace, *self._token_args])

    # Replies from the target

    def take_replies(self, until_ms: int) -> None:
        """Blocks the event loop to read replies while they keep arriving, until `until_ms` at the latest."""
        if self._awaits_fsync:
            return  # Other clients must not wait for the target's disk.
        world, target = self._host.world, self._target
        while not self._is_over and target.link is not None and world.now_ms() <= until_ms:
            data = world.read_soon(target.link)
            if not data:
                return
            target.received(data)

    def note_progress(self) -> None:
        """Resets the MIGRATE timeout, because data has arrived from the target node."""
        self._has_received = True
        self._progress_ms = self._host.world.now_ms()

    def replied(self, reply: object) -> None:
        """Records the reply to the next AUTH, SELECT or RESTORE, and finishes after the last one."""
        replies = self._probe_replies  # In compiled code, only this reference outlasts the probe.
        if replies is not None:
            self._probe_replied(replies, reply)
            return
        if not self._awaited and self._awaits_fsync:
            # An error means that the target has no AOF, or that the user may not run WAITAOF.
            self._awaits_fsync = False
            self._end(keeps_link=self._error is None)
            return
        if not self._awaited:
            self._target.abort()
            return
        key = self._awaited.pop()
        if isinstance(reply, hiredis.ReplyError):
            text = str(reply).encode("utf-8", "surrogateescape")
            self._error = self._error or ErrorReply(b"ERR Target instance replied with error: " + text)
            # After a failed AUTH or SELECT, the keys may have been restored in the wrong database.
            self._setup_failed = self._setup_failed or key is None
            if key is not None and (is_uncertain(text) or text.startswith(_UNCERTAIN_IN_2_0)):
                self._error = Uncertain.KEYS_MIGRATED.error(text)
                self._unclear.append(key)
        elif key is not None:
            (self._unclear if self._setup_failed else self._moved).append(key)
        if not self._awaited and not self._awaits_fsync:
            self._end(keeps_link=self._error is None)

    def lost(self, reason: str, *, was_connected: bool) -> None:
        """Handles the loss of the connection to the target node: this MIGRATE fails with IOERR.

        The exception is a cached connection on which this MIGRATE has received nothing yet. That connection
        may just have been stale, so the MIGRATE retries on a new one.
        """
        if self._is_over:
            return
        if self._is_reused and not self._has_received:
            self._doubt_unclear()
            self._take_link(None)
        elif was_connected:
            self._fail("reading to target instance")
        else:
            # Match Redis, which notices a refused connection only when it writes, but other failures while
            # connecting.
            refused = reason == REFUSED
            self._fail("writing to target instance" if refused else "connecting to the client")

    def buffered_bytes(self) -> int:
        """Returns the size of the RESTORE commands, which stay in memory until all of them are sent."""
        link = self._target.link if self._payload_bytes else None
        return self._payload_bytes if link is not None and link.unsent_bytes() else 0

    def _waits_for(self) -> str:
        link = self._target.link
        if link is None:
            return "connecting to the client"
        return f"{'writing' if link.unsent_bytes() else 'reading'} to target instance"

    def time_out(self) -> None:
        """Fails the transfer with an IOERR timeout."""
        if not self._is_over:
            self._fail(self._waits_for())

    def _fail(self, doing: str) -> None:
        if self._error is None:
            self._error = ErrorReply(f"IOERR error or timeout {doing}".encode())
        if self._awaits_fsync:
            self._unclear += self._moved
            self._moved = []
        self._end(keeps_link=False)

    # Completion

    def _doubt_unclear(self) -> None:
        """Marks keys as "in doubt" if they stay on this node but the MIGRATE target may also have stored
        them, for example when its reply was lost. This node keeps serving such keys, so that clients never
        see the target's stale copy.
        """
        unclear = self._unclear + [key for key in self._awaited if key is not None]
        if self._was_demoted or (self._request.copy and self._token_args and self._target_id):
            unclear += self._moved
        self._unclear, self._awaited = [], []
        core = self._host.server.core
        if core is None or core.me.is_replica:
            return
        if unclear and (self._target_id or self._slot in core.migrating):
            self._transfers.failed += 1
            in_doubt = self._host.server.slot_state.in_doubt
            known = in_doubt.by_slot.get(self._slot, ())
            names = [(self._database.index, key) for key in unclear]
            in_doubt.failed_here.update([name for name in names if name not in known])
            in_doubt.add(self._slot, names)

    def _end(self, *, keeps_link: bool) -> None:
        if self._is_over:
            return
        self._is_over = True
        self._transfers.running.remove(self)
        self._target.transfer = None
        if keeps_link:
            self._target.database = self._request.database
            self._transfers.cache(self._target)
        else:
            self._target.abort()
        self._finish()

    def _finish(self) -> None:
        server = self._host.server
        if server.replication.offset_frozen and server.replication.primary is None and not self._is_awaited():
            # FAILOVER or SHUTDOWN has fixed the offset that the replicas must reach. They would miss our DEL.
            self._host.world.call_at(self._host.world.now_ms() + PAUSED_RETRY_MS, self._finish)
            return
        server.clock.refresh()
        self._doubt_unclear()
        reply = self._delete_moved()
        server.in_transfer.difference_update(self._request.keys)
        self._session.finish(reply)
        self._host.engine.retry_postponed()
        self._host.after_requests()

    def _delete_moved(self) -> Reply:
        """Deletes the local keys that the MIGRATE target has confirmed, and returns the reply to MIGRATE.
        Nothing is deleted if COPY was given or this node has been demoted to a replica.
        """
        reply = OK if self._error is None else self._error
        if self._error is not None and self._moved and invites_resend(self._error):
            reply = Uncertain.KEYS_MIGRATED.error(self._error)
        if self._request.copy:
            return reply
        replication, database = self._host.replication, self._database
        if replication.primary is not None or self._was_demoted:
            return Uncertain.KEYS_MIGRATED.error(b"This node has become a replica")
        server = self._host.server
        # Clear the in-doubt state before the DEL: a replica that received only the DEL would treat the
        # target's key as a stale copy.
        server.slot_state.in_doubt.resolve(self._slot, [(database.index, key) for key in self._moved])
        deleted = [key for key in self._moved if database.delete(key)]
        if deleted:
            server.dirty += len(deleted)
            for key in deleted:
                server.key_changed(database.index, key, b"del")
            core = server.core
            is_slot_move = core is not None and (self._slot in core.migrating or self._slot in core.importing)
            self._host.engine.propagate(database.index, [MOVED_DEL if is_slot_move else b"DEL", *deleted])
        if self._moved:
            self._session.write_offset = replication.offset
            server.slot_state.written()
        return reply


class Transfers:
    """Tracks a node's running MIGRATE commands and its cached connections to their target nodes.

    All of them share one timer, because resharding runs thousands of MIGRATEs and hardly any time out.
    """

    def __init__(self, host: TransferHost) -> None:
        self.host = host
        self.running: list[Transfer] = []
        self.begun: list[Transfer] = []
        """The MIGRATE commands started in the current event loop iteration, whose replies await_begun()
        briefly waits for.
        """
        self.demotions = 0
        """The number of times that this node has been made a replica."""
        self.failed = 0
        """The number of MIGRATEs that failed but may have left a copy of a key on their target node.

        Each RESTORE carries this count in its restore token. The target can thus recognize a delayed RESTORE
        from a failed MIGRATE by its outdated count, and reject it.
        """
        self._incarnation = host.server.core.me.incarnation if host.server.core is not None else 0
        self._is_awaiting = False
        self._cached: list[TargetConnection] = []
        self._timer: Timer | None = None
        self._wakes_ms = 0
        host.server.primary_side.migration_buffers.add(self._buffered_bytes)

    def _buffered_bytes(self) -> int:
        return sum([each.buffered_bytes() for each in self.running])

    @property
    def cached_count(self) -> int:
        """The number of idle connections to target nodes."""
        return len(self._cached)

    def start(self, session: Session, request: Migration) -> None:
        """Starts a MIGRATE command. The calling client stays blocked until it ends."""
        transfer = Transfer(self, session, request)
        session.waiting = Wait(WaitReason.PEERS)
        self.running.append(transfer)
        self._wake_by(transfer.due_ms)
        transfer.start()
        self.begun.append(transfer)

    def token_args(self, slot: int, request: Migration) -> list[bytes]:
        """Returns the `FENCE <token>` arguments that Starling adds to RESTORE-ASKING, so that the receiving
        node can reject a delayed RESTORE from an abandoned MIGRATE. Returns [] unless the receiver is the
        other node in the migration of `slot`.
        """
        core = self.host.server.core
        if core is None or not is_partner(core, slot, request.host, request.port):
            return []
        if slot in core.migrating:
            return [TOKEN_OPTION, restore_token(core, self._incarnation, self.failed)]
        return [TOKEN_OPTION, RETURNING]

    def tick(self) -> None:
        """Fails each MIGRATE whose target node has failed or been replaced. Requests for its keys would
        otherwise stay blocked until its timeout, often a minute.
        """
        for transfer in [each for each in self.running if each.has_lost_target()]:
            transfer.time_out()

    def await_begun(self) -> None:
        """Blocks for about a millisecond to read the replies to newly started MIGRATEs. Moving a few keys
        takes less time than one event loop iteration, so this is faster than returning to the loop. Redis
        blocks for the whole MIGRATE.
        """
        if self._is_awaiting:
            # A finished transfer unblocked other MIGRATE commands. The outer call will find them in the list.
            return
        self._is_awaiting = True
        until_ms = self.host.world.now_ms() + SYNC_WAIT_MS
        try:
            while self.begun:
                self.begun.pop(0).take_replies(until_ms)
        finally:
            self._is_awaiting = False

    def take_cached(self, address: tuple[str, int]) -> TargetConnection | None:
        """Removes an idle MIGRATE connection to `address` from the cache and returns it, or returns None."""
        for target in self._cached:
            if target.address == address and target.link is not None:
                self._cached.remove(target)
                return target
        return None

    def cache(self, target: TargetConnection) -> None:
        """Caches an idle connection. It is closed if it is not reused within IDLE_MS_MAX."""
        target.idle_since_ms = self.host.world.now_ms()
        self._cached.append(target)
        if len(self._cached) > IDLE_LINKS_MAX:
            self._cached.pop(0).abort()
        self._wake_by(target.idle_since_ms + IDLE_MS_MAX)

    def _wake_by(self, due_ms: int) -> None:
        if self._timer is None or due_ms < self._wakes_ms:
            if self._timer is not None:
                self._timer.cancel()
            self._wakes_ms = due_ms
            self._timer = self.host.world.call_at(due_ms, self._on_timer)

    def _on_timer(self) -> None:
        """Times out overdue transfers, closes idle connections and resets the timer."""
        self._timer = None
        now_ms = self.host.world.now_ms()
        for transfer in [each for each in self.running if each.due_ms <= now_ms]:
            run_guarded(self.host.world, "a MIGRATE timeout", transfer.time_out)
        for target in [each for each in self._cached if each.idle_since_ms + IDLE_MS_MAX <= now_ms]:
            self._cached.remove(target)
            target.abort()
        waits = [transfer.due_ms for transfer in self.running]
        waits += [target.idle_since_ms + IDLE_MS_MAX for target in self._cached]
        if waits:
            self._wake_by(min(waits))
