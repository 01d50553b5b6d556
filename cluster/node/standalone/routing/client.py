"""Routes the requests of a client of standalone-port, on its entry node.

Ordinary requests with keys go straight to the pipeline. Any other waits for the earlier ones. It then passes
through the engine, which checks it and offers it to the Dispatcher.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from starling.cluster.engine.command_table import CommandEntry
from starling.cluster.node.clients.registry import ENDED_GRACE_MS
from starling.cluster.node.clients.router import RequestRouter
from starling.cluster.node.clients.stalls import GAVE_UP_MS, StallCheck
from starling.cluster.node.standalone.routing.dispatch import FOR_SHARD, Dispatcher, has_old_owner
from starling.cluster.node.standalone.routing.pipeline import Pipeline
from starling.cluster.node.standalone.routing.replica_reads import first_node_id
from starling.cluster.node.standalone.routing.request import Request, compound
from starling.cluster.node.standalone.routing.scripts import attach_script
from starling.cluster.node.standalone.routing.splitting import is_splittable, run_split, sets_values
from starling.cluster.node.standalone.routing.subscription_links import SubscriptionLinks
from starling.cluster.node.standalone.routing.tunnels import Tunnels
from starling.cluster.node.standalone.tunnel import WINDOW_BYTES
from starling.cluster.node.world import Link
from starling.cluster.session.session import Kind, Session
from starling.protocol.spread import HOME_SLOT

_RECHECK_MAX_MS: Final = 250
_ENDED_RETRY_MAX_MS: Final = 25
"""The requests of a client that may have gone must not arrive long after newer ones of other clients."""
_RESET_MS: Final = 100
"""After a long stall, the rest of a pipeline could overwrite the newer writes of a client that has timed out.
It waits this long for the reset with which such a client answers a reply, unlike a half-closed one.
"""
_BLOCKED_AFTER_MS: Final = 100
"""A command such as BLPOP counts as blocked after this time. One that is answered sooner keeps the
backpressure, or a long pipeline of them would exceed the query buffer limit.
"""


class RoutedClients:
    """What the routed clients of a node share."""

    def __init__(self, tunnels: Tunnels, need_key: Callable[[], None]) -> None:
        self.tunnels = tunnels
        self.links = SubscriptionLinks(tunnels, need_key)
        self._owner_ids: set[str] = set()
        self.ordinary: dict[bytes, CommandEntry] = {}
        """The commands that the Dispatcher has found to need nothing but their slot's owner."""
        self.connected: dict[RoutedClient, None] = {}

    def check_caches(self) -> None:
        """Protects client-side caches from owners that send no invalidations: one that was replaced while it
        was frozen, and one that has gone back to release 2.0.
        """
        core = self.tunnels.core
        before, self._owner_ids = (
            self._owner_ids,
            {each.node_id for each in core.members.primaries if each.owned},
        )
        replaced, is_old = before - self._owner_ids, has_old_owner(core)
        for client in list(self.connected) if replaced or is_old else ():
            if client.session.tracking is not None and is_old:
                client.session.close()
            elif client.session.tracking is not None:
                client.invalidate_reads_from(replaced)


class RoutedClient(RequestRouter):
    def __init__(self, shared: RoutedClients) -> None:
        self._shared, self._server, self._world = shared, shared.tunnels.server, shared.tunnels.world
        self._backed_up_ms = 0
        """Since when the client has not read its replies, or 0."""
        self._blocked_from_ms = 0
        """When the outstanding request counts as blocked, or 0 if it cannot block."""
        self._is_plain = True
        """False if all requests must pass through the engine, as in MULTI or after a refused SELECT."""
        self._waiting_since_ms = 0
        """Since when the client has waited for its next reply, or 0."""
        self._has_ended = False
        self._gave_up_ms = self._reset_due_ms = 0

    def open(
        self, session: Session, link: Link, stall_check: StallCheck, on_change: Callable[[], None]
    ) -> None:
        self.session, self._link, self._stall_check = session, link, stall_check
        self._pipeline = Pipeline(self._shared.tunnels, session, link, stall_check, on_change)
        self._dispatcher = Dispatcher(self._shared.links, self._shared.ordinary, session, self._pipeline)
        session.origin = session.origin._replace(router=self._dispatcher)
        self._shared.connected[self] = None

    def close(self) -> None:
        self._pipeline.close()
        self._shared.connected.pop(self, None)
        self._shared.links.unconfirmed.pop(self.session, None)
        self._blocked_from_ms = 0

    def invalidate_reads_from(self, node_ids: set[str]) -> None:
        if not node_ids.isdisjoint(self._pipeline.streams):
            self._pipeline.replies.invalidated.append(None)
            self._world.call_soon(self._pipeline.replies.on_change)

    def begin(self, is_backed_up: bool) -> None:
        self._pipeline.due_ms = 0
        self._backed_up_ms = (self._backed_up_ms or self._world.now_ms()) if is_backed_up else 0
        self._pipeline.begin()
        if self._stall_check.has_timed_out():
            self._pipeline.may_resend = False
        if self._has_ended:
            self._pipeline.cancel_if_paused()
        if self._reset_due_ms and self._world.now_ms() >= self._reset_due_ms:
            self._reset_due_ms = 0
            self.session.close_after_reply |= self._link.is_broken()

    def take_reply(self, out: bytearray) -> bool:
        if self._backed_up_ms or not self._pipeline.take_reply(out):
            return False
        if self._waiting_since_ms and not self._has_ended and self._may_hide_end():
            self._gave_up_ms = self._waiting_since_ms
        self._waiting_since_ms = 0
        if self._gave_up_ms and self._world.now_ms() >= self._gave_up_ms + ENDED_GRACE_MS:
            self._gave_up_ms, self._reset_due_ms = 0, self._world.now_ms() + _RESET_MS
        if self._blocked_from_ms:
            self._blocked_from_ms, self.session.waiting = 0, None
        return True

    def _may_hide_end(self) -> bool:
        """Whether the client has waited long, while a pipeline that is not being read would hide its end."""
        is_late = self._world.now_ms() >= self._waiting_since_ms + ENDED_GRACE_MS
        return is_late and not self._link.socket_state().is_reading

    def accepts(self) -> bool:
        return not (self._backed_up_ms or self._reset_due_ms) and self._pipeline.accepts()

    def route(self, argv: list[bytes]) -> bool:
        session, server, entry = self.session, self._server, self._shared.ordinary.get(argv[0])
        if entry is None or not (self._is_plain and session.authenticated and entry.can_run(len(argv))):
            return False
        if server.lacks_shared_state and server.sharing is not None:
            return False
        if session.readonly and entry.writes:  # It is a client of standalone-replica-port.
            return False
        user = session.restricted_user
        if user is not None and not user.allows(entry.spec, argv):
            return False
        slot = entry.slot(argv) if server.is_spread(session.database) else HOME_SLOT
        if slot >= 0:
            request = Request(argv, slot, entry.may_replicate)
            if session.readonly:
                request.node_id = first_node_id(server, session)
            if entry.runs_scripts and not attach_script(self._server, request, entry, argv):
                return False
        elif is_splittable(entry, argv) and (
            not sets_values(entry) or server.options.standalone_split_transactions
        ):
            request = compound(run_split(entry, argv, self._pipeline.owner_ids()), argv)
        else:
            return False
        session.last_command, session.last_interaction_ms = entry.name, server.clock.monotonic_ms()
        self._pipeline.add(request)
        return True

    def after_engine(self) -> bool:
        session = self.session
        is_silent = session.skips_next or not session.replies_on
        is_normal = session.kind is Kind.NORMAL and session.origin.has_database
        self._is_plain = session.queue is None and is_normal and not is_silent
        self._dispatcher.after_request()
        if session.waiting is FOR_SHARD:
            self._blocked_from_ms = self._world.now_ms() + _BLOCKED_AFTER_MS
        return self._pipeline.count > 0

    def end_input(self, *, by_client: bool) -> None:
        may_resend = by_client and not 0 < self._waiting_since_ms <= self._world.now_ms() - GAVE_UP_MS
        self._has_ended, self._pipeline.may_resend = True, may_resend
        self._gave_up_ms = 0 if may_resend else self._world.now_ms()
        self._pipeline.retry_max_ms = _ENDED_RETRY_MAX_MS

    def flush(self, is_drained: bool) -> int:
        pipeline = self._pipeline
        pipeline.flush()
        if pipeline.count and not self._waiting_since_ms:
            self._waiting_since_ms = self._world.now_ms()
        if self._has_ended and self._blocked_from_ms:
            pipeline.cancel_if_blocked()
        pipeline.throttle(self._backed_up_ms > 0)
        if is_drained and not pipeline.count:
            pipeline.overdue = ()
        if pipeline.replies.is_truncated:
            return -1
        if self._backed_up_ms:  # A link has no callback for the end of that.
            now_ms = self._world.now_ms()
            return now_ms + min(1 + now_ms - self._backed_up_ms, _RECHECK_MAX_MS)
        if self._blocked_from_ms and not (pipeline.due_ms or is_drained or self._is_blocked()):
            return self._blocked_from_ms
        return pipeline.due_ms or self._reset_due_ms

    def _is_blocked(self) -> bool:
        return 0 < self._blocked_from_ms <= self._world.now_ms()

    def needs_input(self) -> bool:
        # Many clients send a whole pipeline before they read. Pausing one of those would deadlock it.
        return self._backed_up_ms > 0 or self._is_blocked()

    def is_paused(self) -> bool:
        return bool(self._pipeline.replies.paused)

    def is_in_reply(self) -> bool:
        return self._pipeline.replies.begun is not None

    def request_bytes(self) -> int:
        return self._pipeline.memory_bytes() - self._pipeline.replies.size_bytes

    def reply_bytes(self) -> int:
        return self._pipeline.replies.size_bytes

    def window_bytes(self) -> int:
        return 2 * WINDOW_BYTES * (2 + len(self._pipeline.streams))
