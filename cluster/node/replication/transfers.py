"""MIGRATE's transfers: keys dumped here, restored on another node, and then deleted here.

Why no write is lost: from the moment that its keys are dumped until their end, a transfer has them in
server.in_transfer, and the engine parks every request that touches one. A parked request is routed anew when
the transfer is over: it finds the key still here, or gone, and is then sent to the target (ASK).

What can go wrong:
- The target's answer is lost, late or unclear. It may or may not have a copy. Ours stays and is served; in a
  migrating slot the key is now in doubt (cluster.server.slot_state), so that the copy can never be served.
  Otherwise the next attempt gets BUSYKEY, or overwrites the copy with REPLACE, as in Redis.
- This node is demoted meanwhile. It deletes nothing: its new primary has the keys, and decides.
- The slot is taken away meanwhile, and its keys with it. There is nothing left to delete.
In each case every key is on at least one of the two, and the owner of the slot has the one that is served.
"""

from __future__ import annotations

from functools import partial
from ipaddress import ip_address
from typing import Final, Protocol

import hiredis

from starling.cluster.engine.engine import Engine
from starling.cluster.node.errors import run_guarded
from starling.cluster.node.world import Link, Timer, World
from starling.cluster.replication.replication import Replication
from starling.cluster.server.host import Migration
from starling.cluster.server.server import Server
from starling.cluster.server.slot_state import FENCE, RETURNING, fence_token
from starling.cluster.session.session import Session
from starling.cluster.spec.options import Options
from starling.cluster.store import dump
from starling.protocol.gossip.capabilities import Capability
from starling.protocol.keyslot import key_slot
from starling.protocol.resp.primitives import encode_command
from starling.protocol.resp.types import OK, ErrorReply, Reply

IDLE_MS_MAX = 10_000
IDLE_LINKS_MAX = 64
PATIENCE_MS = 1
PAUSED_RETRY_MS = 10
UNCONFIRMED = ("NOREPLICAS Not enough replicas have", "NOREPLICAS What")
"""The errors of a target that has carried out the command but could not replicate it."""
REFUSED = "Connection refused"
_NOTHING: Final = object()


class TransferHost(Protocol):
    """What transfers need of the node."""

    world: World
    options: Options
    server: Server
    engine: Engine
    replication: Replication

    def after_requests(self) -> None: ...


class Target:
    """A link to another node: an Endpoint of the World. It serves one transfer at a time, and is kept for a
    while."""

    def __init__(self, address: tuple[str, int]) -> None:
        self.address = address
        self.link: Link | None = None
        self.database = 0
        self.transfer: Transfer | None = None
        self.idle_since_ms = 0
        self._reader = hiredis.Reader(notEnoughData=_NOTHING)

    def connected(self, link: Link) -> None:
        """The connection stands."""
        self.link = link
        if self.transfer is not None:
            self.transfer.connected()
        else:
            link.abort()

    def received(self, data: bytes) -> None:
        """Bytes of the target's replies."""
        if self.transfer is not None:
            self.transfer.heard()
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
        """The connection is gone, or was never made."""
        was_connected, self.link = self.link is not None, None
        if self.transfer is not None:
            self.transfer.lost(reason, was_connected=was_connected)

    def abort(self) -> None:
        """Closes at once."""
        if self.link is not None:
            self.link.abort()


class Transfer:
    """One MIGRATE under way."""

    def __init__(self, transfers: Transfers, session: Session, request: Migration) -> None:
        self._transfers = transfers
        self._host = transfers.host
        self._session = session
        self._request = request
        self._database = self._host.server.databases[session.database]
        self._target: Target
        self._was_kept = False
        self._awaited: list[bytes | None] = []
        self._moved: list[bytes] = []
        self._unclear: list[bytes] = []
        self._slot = key_slot(request.keys[0])
        core = self._host.server.core
        self._target_id = core.migrating.get(self._slot, "") if core is not None else ""
        self._fence: list[bytes] = []
        self._error: ErrorReply | None = None
        self._is_astray = False
        self._heard = False
        self._demotions = transfers.demotions
        self._is_over = False
        self._progress_ms = self._host.world.now_ms()

    @property
    def due_ms(self) -> int:
        """When it has waited for too long."""
        return self._progress_ms + self._request.timeout_ms

    @property
    def _was_demoted(self) -> bool:
        """Even if this node is a primary again, another one may have changed the keys in between."""
        return self._demotions != self._transfers.demotions

    def has_lost_target(self) -> bool:
        """Whether the node that the slot was migrating to has failed or been replaced."""
        core = self._host.server.core
        target = core.member(self._target_id) if core is not None else None
        if core is None or target is None:
            return False
        return target.fail_holds() or core.migrating.get(self._slot, self._target_id) != self._target_id

    def start(self) -> None:
        """Takes the keys, and a link."""
        self._host.server.in_transfer.update(self._request.keys)
        self._take_link(self._transfers.kept((self._request.host, self._request.port)))

    def _take_link(self, kept: Target | None) -> None:
        self._was_kept = kept is not None
        if kept is not None:
            self._target = kept
            kept.transfer = self
            self.connected()
            return
        self._target = Target((self._request.host, self._request.port))
        self._target.transfer = self
        self._host.world.connect(
            self._request.host,
            self._request.port,
            self._target,
            timeout_ms=self._request.timeout_ms,
            by_tls=self._host.options.tls_cluster,
        )

    def connected(self) -> None:
        """Sends all there is to send, in one go."""
        if self._is_over or self._target.link is None:
            self._target.abort()
            return
        self._progress_ms = self._host.world.now_ms()
        request, out = self._request, bytearray()
        self._awaited = []
        self._fence = self._transfers.fence(self._slot, request)
        in_doubt = () if request.copy else self._host.server.slot_state.doubted_keys(self._slot)
        if request.password is not None:
            user = [] if request.user is None else [request.user]
            out += encode_command([b"AUTH", *user, request.password])
            self._awaited.append(None)
        if request.database != self._target.database:
            out += encode_command([b"SELECT", b"%d" % request.database])
            self._awaited.append(None)
        for key in request.keys:
            command = self._restore(key, key in in_doubt)
            if command:
                out += command
                self._awaited.append(key)
        self._awaited.reverse()
        self._target.link.write(out)
        if not self._awaited:
            # All keys have expired. Not from here: the request that began this has not returned yet.
            self._host.world.call_at(self._host.world.now_ms(), partial(self._end, keeps_link=True))

    def _restore(self, key: bytes, is_in_doubt: bool) -> bytes:
        """The command that gives the target our version of the key; nothing when it has just expired."""
        entry = self._database.peek(key)
        if entry is None and is_in_doubt:
            # Restoring a key that has already expired deletes it, and needs no further ACL permission.
            words = [key, b"1", dump.dump(b""), b"REPLACE", b"ABSTTL", *self._fence]
            return encode_command([b"RESTORE-ASKING", *words])
        if entry is None:
            return b""
        ttl_ms = max(1, entry.expire_ms - self._host.world.unix_ms()) if entry.expire_ms else 0
        payload = dump.dump(entry.value, compress=self._host.options.rdbcompression)
        name = b"RESTORE-ASKING" if self._host.options.cluster_enabled else b"RESTORE"
        is_newer = is_in_doubt and self._host.server.slot_state.may_replace(key)
        replace = [b"REPLACE"] if self._request.replace or is_newer else []
        return encode_command([name, key, b"%d" % ttl_ms, payload, *replace, *self._fence])

    # what comes back

    def take_replies(self, until_ms: int) -> None:
        """Takes what comes without a pause, until then at the latest."""
        world, target = self._host.world, self._target
        while not self._is_over and target.link is not None and world.now_ms() <= until_ms:
            data = world.read_soon(target.link)
            if not data:
                return
            target.received(data)

    def heard(self) -> None:
        """Something has come from the target."""
        self._heard = True
        self._progress_ms = self._host.world.now_ms()

    def replied(self, reply: object) -> None:
        """One reply of the target's."""
        if not self._awaited:
            self._target.abort()
            return
        key = self._awaited.pop()
        if isinstance(reply, hiredis.ReplyError):
            if self._error is None:
                text = str(reply).encode("utf-8", "surrogateescape")
                self._error = ErrorReply(b"ERR Target instance replied with error: " + text)
            # After a refused AUTH or SELECT the keys may be there, but not where they were to go.
            self._is_astray = self._is_astray or key is None
            if key is not None and str(reply).startswith(UNCONFIRMED):
                self._unclear.append(key)
        elif key is not None:
            (self._unclear if self._is_astray else self._moved).append(key)
        if not self._awaited:
            self._end(keeps_link=self._error is None)

    def lost(self, reason: str, *, was_connected: bool) -> None:
        """The link is gone. One that had been kept may have been closed long ago: then a new one is tried."""
        if self._is_over:
            return
        if self._was_kept and not self._heard:
            self._doubt_unclear()
            self._take_link(None)
        elif was_connected:
            self._fail("reading to target instance")
        else:
            # Redis hears of a refused connection when it writes, of other failures before.
            refused = reason == REFUSED
            self._fail("writing to target instance" if refused else "connecting to the client")

    def _waits_for(self) -> str:
        link = self._target.link
        if link is None:
            return "connecting to the client"
        return f"{'writing' if link.unsent_bytes() else 'reading'} to target instance"

    def time_out(self) -> None:
        """Nothing has come for too long."""
        if not self._is_over:
            self._fail(self._waits_for())

    def _fail(self, doing: str) -> None:
        if self._error is None:
            self._error = ErrorReply(f"IOERR error or timeout {doing}".encode())
        self._end(keeps_link=False)

    # the end

    def _doubt_unclear(self) -> None:
        """Remembers the keys of which the target may now have a copy, though ours stay."""
        unclear = self._unclear + [key for key in self._awaited if key is not None]
        if self._was_demoted or (self._request.copy and self._fence and self._target_id):
            unclear += self._moved
        self._unclear, self._awaited = [], []
        core = self._host.server.core
        if core is None or core.me.is_replica:
            return
        if unclear and (self._target_id or self._slot in core.migrating):
            self._transfers.failed += 1
            state = self._host.server.slot_state
            known = state.in_doubt.get(self._slot, ())
            state.failed_here.update([key for key in unclear if key not in known])
            state.doubt(self._slot, unclear)

    def _end(self, *, keeps_link: bool) -> None:
        if self._is_over:
            return
        self._is_over = True
        self._transfers.running.remove(self)
        self._target.transfer = None
        if keeps_link:
            self._target.database = self._request.database
            self._transfers.keep(self._target)
        else:
            self._target.abort()
        self._finish()

    def _finish(self) -> None:
        server = self._host.server
        if server.replication.offset_frozen and server.replication.primary is None:
            # A manual failover has fixed the offset at which the replica takes over. It would miss our DEL.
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
        """Deletes what the target has now; what the client is to be told."""
        reply = OK if self._error is None else self._error
        if self._request.copy:
            return reply
        replication, database = self._host.replication, self._database
        if replication.primary is not None or self._was_demoted:
            return ErrorReply(b"READONLY You can't write against a read only replica.")
        server = self._host.server
        # Before the DEL: a replica that had only the DEL would take the moved key for a stale copy.
        server.slot_state.resolve(self._slot, self._moved)
        gone = [key for key in self._moved if database.delete(key)]
        if gone:
            server.dirty += len(gone)
            for key in gone:
                server.key_changed(database.index, key, b"del")
            self._host.engine.propagate(database.index, [b"DEL", *gone])
        if self._moved:
            self._session.write_offset = replication.offset
            server.slot_state.written()
        return reply


class Transfers:
    """All transfers of a node, and the links that are kept for the next ones.

    They share a timer: slots move by thousands of transfers, and hardly one of them is ever late.
    """

    def __init__(self, host: TransferHost) -> None:
        self.host = host
        self.running: list[Transfer] = []
        self.begun: list[Transfer] = []
        """Those of this turn of the event loop."""
        self.demotions = 0
        """How often this node has been told to follow a primary."""
        self.failed = 0
        """How many have left keys in doubt. Part of the fencing token."""
        self._incarnation = host.server.core.me.incarnation if host.server.core is not None else 0
        self._is_awaiting = False
        self._kept: list[Target] = []
        self._timer: Timer | None = None
        self._wakes_ms = 0

    def start(self, session: Session, request: Migration) -> None:
        """Begins a transfer; the session gets its reply at the end."""
        transfer = Transfer(self, session, request)
        session.waiting = transfer
        self.running.append(transfer)
        self._wake_by(transfer.due_ms)
        transfer.start()
        self.begun.append(transfer)

    def fence(self, slot: int, request: Migration) -> list[bytes]:
        """The FENCE option for RESTORE-ASKING, if this request goes to the other side of an open slot and
        that node knows the option."""
        core = self.host.server.core
        if core is None:
            return []
        peer = core.member(core.migrating.get(slot) or core.importing.get(slot, ""))
        if peer is None or not peer.supports(Capability.SLOT_FAILOVER):
            return []
        if request.port not in (peer.port, peer.tls_port) or _are_different(request.host, peer.host):
            return []
        if slot in core.migrating:
            return [FENCE, fence_token(core, self._incarnation, self.failed)]
        return [FENCE, RETURNING]

    def tick(self) -> None:
        """Ends transfers to a lost target. Their keys would be blocked until the timeout, often a minute."""
        for transfer in [each for each in self.running if each.has_lost_target()]:
            transfer.time_out()

    def await_begun(self) -> None:
        """Waits a moment for those that have just begun: a few keys are over there sooner than the event loop
        comes round. (Redis waits to the end.)"""
        if self._is_awaiting:
            # The end of one has let others begin, which had waited for its keys: they are in the list.
            return
        self._is_awaiting = True
        until_ms = self.host.world.now_ms() + PATIENCE_MS
        try:
            while self.begun:
                self.begun.pop(0).take_replies(until_ms)
        finally:
            self._is_awaiting = False

    def kept(self, address: tuple[str, int]) -> Target | None:
        """An idle link to that node, if there is one."""
        for target in self._kept:
            if target.address == address and target.link is not None:
                self._kept.remove(target)
                return target
        return None

    def keep(self, target: Target) -> None:
        """Takes a link that is idle now; it is closed when nobody wants it."""
        target.idle_since_ms = self.host.world.now_ms()
        self._kept.append(target)
        if len(self._kept) > IDLE_LINKS_MAX:
            self._kept.pop(0).abort()
        self._wake_by(target.idle_since_ms + IDLE_MS_MAX)

    def _wake_by(self, due_ms: int) -> None:
        if self._timer is None or due_ms < self._wakes_ms:
            if self._timer is not None:
                self._timer.cancel()
            self._wakes_ms = due_ms
            self._timer = self.host.world.call_at(due_ms, self._look)

    def _look(self) -> None:
        """Ends what has waited for too long, and sees when to look again."""
        self._timer = None
        now_ms = self.host.world.now_ms()
        for transfer in [each for each in self.running if each.due_ms <= now_ms]:
            run_guarded(self.host.world, "a MIGRATE timeout", transfer.time_out)
        for target in [each for each in self._kept if each.idle_since_ms + IDLE_MS_MAX <= now_ms]:
            self._kept.remove(target)
            target.abort()
        waits = [transfer.due_ms for transfer in self.running]
        waits += [target.idle_since_ms + IDLE_MS_MAX for target in self._kept]
        if waits:
            self._wake_by(min(waits))


def _are_different(host: str, other: str) -> bool:
    """Whether these are certainly two hosts. A name or a loopback address may be an alias."""
    if host == other:
        return False
    try:
        addresses = ip_address(host), ip_address(other)
    except ValueError:
        return False
    return addresses[0] != addresses[1] and not addresses[0].is_loopback
