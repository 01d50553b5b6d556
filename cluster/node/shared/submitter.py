"""Sends this node's changes to the coordinator, and computes them again after a conflict."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping
from itertools import islice
from typing import Final

from starling.cluster.core.admin_commands import CommandRefused
from starling.cluster.core.core import Core
from starling.cluster.core.data.shared_content import SIZE_MAX, Key, Kind, encode_edits
from starling.cluster.core.data.shared_io import EditShared, SharedAnswered
from starling.cluster.core.shared.unstored import MAY_BE_UNSTORED, serial_key
from starling.cluster.node.clients.addresses import is_local
from starling.cluster.node.shared.history import is_listed
from starling.cluster.node.shared.precedence import Precedence
from starling.cluster.node.world import World
from starling.cluster.server.server import Server
from starling.cluster.server.shared.draft import Draft, Plan
from starling.cluster.server.shared.entries import (
    DEFAULT_USER,
    KIND_NAMES,
    MEMBER_LOGIN,
    REQUIREPASS,
    credentials,
    directive_value,
    label,
    user_value,
)
from starling.cluster.session.acl.member import renewed
from starling.cluster.session.session import Session
from starling.cluster.spec.errors import CommandError
from starling.protocol.resp.types import ErrorReply, Reply
from starling.protocol.values import mutable

_QUEUED_MS_MAX: Final = 10_000
_BATCH_MAX: Final = 64
_SECRET_BYTES: Final = 32
_SEPARATOR: Final = ", and "
_PROTECTED: Final = (
    "ERR Without a password for the default user, protected mode would refuse the other members. Set "
    "protected-mode no first."
)


@mutable
class Change:
    session: Session | None
    plan: Plan
    done: Callable[[Reply], None]
    since_ms: int
    since_version: int

    def withdraw(self) -> None:
        """Keeps the change from being answered or sent again. The coordinator may still store it."""
        self.session, self.plan, self.done = None, lambda _draft: None, lambda _reply: None


def describe_failures(failures: Mapping[Key, str]) -> str:
    """Returns a member's report of what it could not apply."""
    return _SEPARATOR.join(f"{label(key)}: {reason}" for key, reason in failures.items())


def _relevant(report: str, keys: Iterable[Key]) -> str:
    """Drops the part of a member's report that is about other entries."""
    if not report.startswith(tuple(KIND_NAMES.values())):
        # The member could not save the change, but has applied it. That is enough for a directive that may be
        # unstored.
        return "" if all(key in MAY_BE_UNSTORED or key[0] == Kind.INTERNAL for key in keys) else report
    labels = tuple(label(key) for key in keys if key[0] in KIND_NAMES)
    return _SEPARATOR.join(part for part in report.split(_SEPARATOR) if part.startswith(labels))


def _is_protected(draft: Draft) -> bool:
    return draft.directive("protected-mode") == b"yes" and b"nopass" in credentials(draft.default_user())


def _size_bytes(draft: Draft) -> int:
    return len(encode_edits((*key, value, 0) for key, value in draft.written.items()))


def _is_independent(draft: Draft) -> bool:
    """Whether a change can be batched with others, because no change of another entry reads what it
    writes.
    """
    return bool(draft.written) and all(key[0] == Kind.USER and key != DEFAULT_USER for key in draft.written)


class Submitter:
    """Submits one batch at a time, so that this node's own changes never conflict and keep their order."""

    def __init__(self, world: World, server: Server, core: Core, precedence: Precedence) -> None:
        self._world = world
        self._server = server
        self._core = core
        self._precedence = precedence
        self.queue: deque[Change] = deque()
        self._sent: list[tuple[list[Key], Reply]] = []
        """The keys and the replies of the first changes in the queue, while the coordinator has them."""
        self._request_id = 0

    def authors(self) -> list[Session]:
        """Returns the clients that wait for the changes that have been sent."""
        sessions = (change.session for change in islice(self.queue, len(self._sent)))
        return [each for each in sessions if each is not None and each.waiting is not None]

    def is_sending(self, key: Key) -> bool:
        return any(key in keys for keys, _ in self._sent)

    def submit(self, session: Session | None, plan: Plan, done: Callable[[Reply], None]) -> None:
        self.queue.append(
            Change(session, plan, done, self._world.now_ms(), self._core.shared.content.version)
        )
        self._send_next()

    def answered(self, answer: SharedAnswered) -> None:
        if not self._sent or answer.request_id != self._request_id:
            return
        sent, self._sent = self._sent, []
        # All leave the queue first, because a client that gets its reply may submit its next change at once.
        finished = [] if answer.is_conflict else [(self.queue.popleft(), *each) for each in sent]
        for change, keys, reply in finished:
            failed = [f"{who} ({why})" for who, report in answer.failures if (why := _relevant(report, keys))]
            error = answer.error
            if failed and not error:
                error = f"PARTIAL The change is stored, but not applied by {'; '.join(failed)}"
            change.done(CommandError(error).reply if error else reply)
        self._send_next()

    def _send_next(self) -> None:
        while self.queue and not self._sent:
            try:
                reply = self._send(self.queue[0])
            except CommandError as error:
                reply = error.reply
            except CommandRefused as refusal:
                reply = CommandError(str(refusal)).reply
            except Exception:
                reply = self._server.internal_error(b"a shared change")
            if not self._sent:
                self.queue.popleft().done(reply)

    def _send(self, change: Change) -> Reply:
        core, content = self._core, self._core.shared.content
        if self._world.now_ms() > change.since_ms + _QUEUED_MS_MAX:
            return ErrorReply(b"TRYAGAIN Other shared changes took too long. Nothing was changed.")
        # Unless this node coordinates, the client may have made a newer change through another one.
        if change.session and change.session.connection.has_timed_out() and not core.autopilot.is_coordinator:
            return ErrorReply(b"TRYAGAIN This node was stalled when the input ended. Nothing was changed.")
        draft = self.new_draft()
        was_protected = _is_protected(draft)
        reply = change.plan(draft)
        if not draft.written:
            return reply
        if not core.shared.is_current:  # The client's own login may be outdated.
            raise CommandError(f"TRYAGAIN Nothing was changed: this node waits for {core.shared.waits_for}")
        if all(self._is_done(change, *each) for each in draft.written.items()):
            return reply
        becomes_protected = _is_protected(draft) and not was_protected
        if becomes_protected and not all(
            is_local((peer.host, peer.bus_port)) for peer in core.members.others
        ):
            raise CommandError(_PROTECTED)
        self._precedence.tracker.read_files()
        can_batch = _is_independent(draft)
        self._add_internal_entries(draft)
        sent = [(list(draft.written), reply), *(self._add_waiting(draft) if can_batch else ())]
        self._request_id += 1
        edits = tuple(content.edit(*key, value) for key, value in draft.written.items())
        core.execute(self._world.now_ms(), EditShared(self._request_id, edits))
        self._sent = sent
        return reply

    def _is_done(self, change: Change, key: Key, value: bytes | None) -> bool:
        """Whether the entry already has this value, so that no round of agreement is needed. That is common
        when many clients send the same CONFIG SET as they start.
        """
        shared, session = self._core.shared, change.session
        entry = shared.content.get(*key)
        if session is None or entry.value != value or key in shared.unstored.entries:
            return False
        if entry.version > change.since_version:
            return True
        # Setting the same value again still has an effect if a member differs from it or has an edit that is
        # not loaded yet.
        return (
            session.origin.is_standalone
            and key[0] == Kind.DIRECTIVE
            and directive_value(self._server.options, key[1].decode()) == value
            and not is_listed(shared.content, entry.version)
            and not self._precedence.tracker.is_edited(key)
        )

    def new_draft(self) -> Draft:
        server = self._server
        return Draft(self._core.shared.in_force, server.options, server.users, self._precedence)

    def _add_waiting(self, batch: Draft) -> Iterator[tuple[list[Key], Reply]]:
        """Adds the next changes of other users, since a round of agreement takes several disk writes."""
        free_bytes = SIZE_MAX - self._core.shared.content.size_bytes - _size_bytes(batch)
        for change in islice(self.queue, 1, _BATCH_MAX):
            draft = self.new_draft()
            try:
                reply = change.plan(draft)
            except Exception:
                return  # It may depend on this batch. If not, it fails again when it is first in the queue.
            if not _is_independent(draft) or not batch.written.keys().isdisjoint(draft.written):
                return
            self._add_internal_entries(draft)
            free_bytes -= _size_bytes(draft)
            if free_bytes < 0:
                return
            batch.written |= draft.written
            yield list(draft.written), reply

    def _add_internal_entries(self, draft: Draft) -> None:
        written, content = draft.written, draft.content
        for key in list(written):
            if key[0] in (Kind.DIRECTIVE, Kind.USER) and key != REQUIREPASS:
                user = self._server.users.get(key[1]) if key[0] == Kind.USER else None
                self._precedence.record_replaced(draft, key, user_value(user))
            if key in MAY_BE_UNSTORED and serial_key(key) not in written:
                serial = self._core.shared.unstored.next_serial(key, self._world.unix_ms())
                written[serial_key(key)] = serial.to_bytes(8)
        secrets = content.get(*MEMBER_LOGIN).value
        if not secrets or DEFAULT_USER in written:
            written[MEMBER_LOGIN] = renewed(secrets or b"", self._world.secret(_SECRET_BYTES))
