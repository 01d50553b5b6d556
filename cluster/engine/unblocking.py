"""Unblocks clients that wait in commands such as BLPOP: when their key changes, on timeout, on CLIENT
UNBLOCK, or when this node stops serving the key.

Source: the behaviour of Redis 8 and Valkey 9.
"""

from __future__ import annotations

from collections.abc import Callable

from starling.cluster.engine.checks import PASS, UNBLOCKING_CHECKS, Request, for_key, redirect_error
from starling.cluster.engine.command_table import CommandTable
from starling.cluster.engine.fast_path import FastPath
from starling.cluster.engine.routed import mark_rejection
from starling.cluster.server.server import Server
from starling.cluster.session.session import Session
from starling.cluster.session.waiters import Waiter
from starling.cluster.session.waits import WaitReason
from starling.cluster.session.watches import DbKey
from starling.cluster.spec.uncertain import is_uncertain
from starling.protocol.resp.types import LATER, ErrorReply, Reply

ROLE_CHANGED = ErrorReply(
    b"UNBLOCKED force unblock from blocking operation, instance state changed (master -> replica?)"
)
CLUSTER_DOWN = ErrorReply(b"CLUSTERDOWN The cluster is down")


class Unblocker:
    """Ends the waits of clients that are blocked in commands such as BLPOP. The `attempt(waiter, key)`
    callback retries a blocked command on behalf of its client, and `record(waiter)` adds a command that has
    ended to the statistics.
    """

    def __init__(
        self,
        server: Server,
        table: CommandTable,
        fast_path: FastPath,
        attempt: Callable[[Waiter, bytes], Reply],
        record: Callable[[Waiter], None],
    ) -> None:
        self._server = server
        self._waiters = server.waiters
        self._table, self._fast_path = table, fast_path
        self._attempt = attempt
        self._record = record

    def serve_ready(self) -> None:
        """Retries the clients that are blocked on "ready" keys, which are the keys that have changed since
        the last call.

        Serving a client can make more keys ready: the key that it popped from, or the destination of BLMOVE.
        Those keys join the end of the queue. The loop still ends, because each round removes one ready key,
        and adds keys only if it unblocks a client.
        """
        waiters = self._waiters
        while waiters.ready:
            db_key, was_added = waiters.take_ready()
            kind = self._value_type(db_key)
            for waiter in waiters.at(db_key):
                if waiter.wants_new and not was_added:
                    continue
                if waiter.session.waiting is waiter and (waiter.kind is None or waiter.kind is kind):
                    self._serve(waiter, db_key)
                    kind = self._value_type(db_key)

    def _serve(self, waiter: Waiter, db_key: DbKey) -> None:
        session = waiter.session
        if session.close_after_reply:
            return  # It would pop an element that nobody receives.
        if session.connection.is_closing():
            session.close()
            return
        refusal = self._check_again(waiter)
        if refusal is LATER:
            self._waiters.touch_at(db_key, 0)
        elif refusal is not PASS:
            self._server.statistics.of(session.last_command).rejected_calls += 1
            session.rejection = refusal
            self._reply(waiter, refusal)
        elif (reply := self._attempt(waiter, db_key[1])) is not LATER:
            if type(reply) is ErrorReply:
                self._server.statistics.of(session.last_command).failed_calls += 1
            self.end(waiter, reply)

    def _check_again(self, waiter: Waiter) -> Reply:
        """Repeats the pre-execution checks whose result may have changed while the client was blocked."""
        server, session = self._server, waiter.session
        if (
            self._fast_path.allows_writes()
            and session.restricted_user is None
            and not (server.near_limit or server.in_transfer)
            and (
                server.core is None
                or server.core.serving[server.spread.slot(session.database, waiter.keys[0])]
            )
        ):
            return PASS
        entry = self._table.find(waiter.argv)
        assert entry is not None  # it was found when the client blocked
        request = Request(server, session, waiter.argv, entry, [])
        asking, session.asking = session.asking, waiter.asking
        try:
            results = (check(server, request) for check in UNBLOCKING_CHECKS)
            return next((result for result in results if result is not PASS), PASS)
        finally:
            session.asking = asking

    def _value_type(self, db_key: DbKey) -> type | None:
        entry = self._server.databases[db_key[0]].peek(db_key[1])
        return None if entry is None else type(entry.value)

    def end(self, waiter: Waiter, reply: Reply) -> None:
        """Unblocks a client and sends it the reply. Only now does its command count as a call."""
        self._record(waiter)
        self._reply(waiter, reply)

    def _reply(self, waiter: Waiter, reply: Reply) -> None:
        if type(reply) is ErrorReply:
            self._server.statistics.count_error(reply)
            session = waiter.session
            if session.origin.stream is not None and reply is session.rejection:
                reply = session.rejection = mark_rejection(
                    self._server, session, session.origin.stream, reply
                )
        self._waiters.forget(waiter)
        waiter.session.finish(reply)

    def expire(self) -> None:
        """Unblocks the clients whose timeout has passed."""
        for waiter in self._waiters.due(self._server.clock.monotonic_ms()):
            self.end(waiter, waiter.timeout_reply())

    def unblock(self, session: Session, error: ErrorReply | None) -> bool:
        """Unblocks a client with `error`, or as if it had timed out. Returns whether it was blocked."""
        waiter = session.waiting
        if not isinstance(waiter, Waiter):
            return False
        self._server.statistics.of(session.last_command).failed_calls += 1
        reply = waiter.timeout_reply()
        if type(reply) is ErrorReply and is_uncertain(reply):
            error = None  # The change goes on without its client.
        session.rejection = error
        self.end(waiter, reply if error is None else error)
        return True

    def forget(self, session: Session) -> None:
        """Removes a disconnected client from the blocked clients, without sending it a reply."""
        if isinstance(session.waiting, Waiter):
            self._waiters.forget(session.waiting)
            session.waiting = None

    def role_changed(self) -> None:
        """Unblocks all clients with an error, because this node has become a replica and may no longer modify
        its data.

        As in Redis, their connections are closed too, so that the clients reconnect to the primary. A
        client that has sent CLIENT CAPA REDIRECT gets the primary's address instead.
        """
        for waiter in self._waiters:
            if waiter.reason not in (WaitReason.KEYS, WaitReason.REPLICAS):
                continue  # A shared change goes on, and the demotion is a step of SHUTDOWN FAILOVER.
            redirect = redirect_error(self._server, waiter.session)
            if waiter.session.origin.stream is not None:
                redirect = waiter.session.rejection = CLUSTER_DOWN  # Its entry node resends the request.
            if redirect is not None:
                self.end(waiter, redirect)
                continue
            self.end(waiter, ROLE_CHANGED)
            self._server.runner.close_client(waiter.session)

    def redirect(self) -> None:
        """In cluster mode, redirects clients that are blocked on a key that another node now serves."""
        for waiter in self._waiters:
            error = self._routing_error(waiter) if waiter.keys else None
            if error is not None:
                waiter.session.rejection = error
                self.end(waiter, error)

    def _routing_error(self, waiter: Waiter) -> ErrorReply | None:
        core = self._server.core
        assert core is not None  # only called in cluster mode
        # This applies even with cluster-allow-reads-when-down, since no write could unblock the client.
        if not core.is_ok:
            return CLUSTER_DOWN
        error = core.route(
            self._server.spread.slot(waiter.session.database, waiter.keys[0]),
            writes=self._writes(waiter),
            readonly=waiter.session.readonly,
            asking=True,
            keys=1,
            missing=0,
            pubsub=False,
            migrate=False,
            origin=waiter.session.origin,
        )
        return None if error is None else ErrorReply(for_key(waiter.session, error, waiter.keys[0]).encode())

    def _writes(self, waiter: Waiter) -> bool:
        spec = self._server.runner.lookup(waiter.argv)
        return spec is None or spec.writes
