"""Puts each version of the shared state into effect, and reports what this node could not apply.

An entry is applied only when it changes, so a CONFIG SET on one node lasts until then.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from functools import partial
from itertools import filterfalse
from typing import Final

from starling.cluster.core.core import Core
from starling.cluster.core.data.shared_content import EMPTY, Entry, Key, Kind
from starling.cluster.core.data.shared_io import SharedAnswered, SharedApplied, SharedEffect
from starling.cluster.engine.engine import Engine
from starling.cluster.node.config.changes import ConfigChanges
from starling.cluster.node.config.comparison import evaluate
from starling.cluster.node.persistence.parts import Persistence
from starling.cluster.node.runtime.errors import error_text
from starling.cluster.node.runtime.log import Log
from starling.cluster.node.shared import decision
from starling.cluster.node.shared.admission import ClientAdmission
from starling.cluster.node.shared.adoption import MemberIds
from starling.cluster.node.shared.directives import APPENDONLY, apply_directive
from starling.cluster.node.shared.first_aid import FirstAid
from starling.cluster.node.shared.history import NO_PASSWORDS, former
from starling.cluster.node.shared.libraries import SharedLibraries
from starling.cluster.node.shared.own_values import Part
from starling.cluster.node.shared.precedence import Precedence
from starling.cluster.node.shared.submitter import Submitter, describe_failures
from starling.cluster.node.world import World
from starling.cluster.server.server import Server
from starling.cluster.server.shared.draft import Draft, Plan
from starling.cluster.server.shared.entries import (
    DEFAULT_USER,
    MEMBER_LOGIN,
    REQUIREPASS,
    credentials,
    directive_value,
    is_public,
    label,
    password_rule,
    shared_entries,
    user_value,
    user_values,
)
from starling.cluster.server.shared.interface import Difference
from starling.cluster.session.acl.rules import as_text
from starling.cluster.session.acl.users import Users
from starling.cluster.session.session import Session
from starling.cluster.spec.command import CommandSpec
from starling.cluster.spec.options import CLIENT_ACCESS, ServerOptions
from starling.protocol.resp.types import OK, Reply

_RETRY_MS: Final = 1000
_FINAL_SAVE_MS: Final = 500
_LIBRARY_WAIT_MS: Final = 1000
"""How long a node delays its report for a library to arrive from its primary, or for a write pause to end."""


def _logins(rules: bytes | None) -> set[bytes]:
    return set(credentials(rules)) if rules and rules.startswith(b"on ") else set()


def _close_after_reply(session: Session) -> None:
    session.close_after_reply = True
    session.logged_in = session.authenticated = False


class SharedManager:
    """The `Sharing` protocol documents the methods that commands call."""

    def __init__(
        self,
        world: World,
        log: Log,
        server: Server,
        core: Core,
        engine: Engine,
        persistence: Persistence,
        config_changes: ConfigChanges,
        precedence: Precedence,
    ) -> None:
        self._world, self._log, self._server, self._engine = world, log, server, engine
        self._config_changes = config_changes
        self._core = core
        self._precedence = precedence
        self._data_set, self._folder = persistence.data_set, persistence.aof.folder
        self._admission = ClientAdmission(world, server, core, precedence)
        self._unclaimed: set[Key] = set()
        """The libraries and deleted users whose last change has come through another node."""
        self._libraries = SharedLibraries(
            server, core, engine, precedence.file.own_libraries, self._unclaimed
        )
        self._submitter = Submitter(world, server, core, precedence)
        self._content = EMPTY
        self._entries: dict[Key, Entry] = {}
        self._failures: dict[Key, str] = {}
        self._first_aid = FirstAid(world, core, self._submitter, self._failures)
        self._unstored = ""
        self._logged: set[tuple[Key, bool]] = set()
        self._reported: SharedApplied | None = None
        self._report_by_ms = self._retry_at_ms = 0
        self._is_unsaved = False
        server.users.are_passwords_stored = self._are_passwords_stored

    # Called by the node

    def start(self, acl_text: str) -> None:
        """Applies the stored users before the ports open."""
        self._precedence.take_users(self._core.shared.content, self._server.users, acl_text)
        self._update()

    def stop(self) -> None:
        """Dates the latest edits. At the next start, the node could not tell them from an old template that a
        start script has copied.
        """
        if self._content.version:
            self._precedence.tracker.read_files()
            self._precedence.file.wait(_FINAL_SAVE_MS)
            self._save()
            self._precedence.file.wait(_FINAL_SAVE_MS)

    def data_loaded(self) -> None:
        self._admission.restart_wait()
        self._apply([key for key in self._entries if key[0] == Kind.DIRECTIVE])
        if not self._server.options.appendonly:
            self._apply([APPENDONLY])
        elif self._precedence.wanted(self._content, APPENDONLY) == b"no":
            self._log("warning", "The shared state is lost. Keeping 'appendonly yes' until the next restart.")
        self._update()

    def execute(self, effect: SharedEffect) -> None:
        if isinstance(effect, SharedAnswered):
            self._engine.when_idle(partial(self._submitter.answered, effect))
            return
        if not self._core.shared.is_current:
            self._admission.begin()
        self._engine.when_idle(self._update)

    def role_changed(self) -> None:
        self._libraries.role_changed()
        self.sync_libraries()

    def tick(self) -> None:
        if not self._core.members.others:
            self._admission.restart_wait()
        if self._server.scripting.is_suspended:
            return
        self._first_aid.tick()
        if not (self._content.version or self._content.entries or self._stored_to_share()):
            return
        self.sync_libraries()
        if self._track_aof() | (self._data_set.is_loaded and self._libraries.track_own()):
            self._save()
        if self._world.now_ms() >= self._retry_at_ms:
            self._retry_at_ms = self._world.now_ms() + _RETRY_MS
            self._apply([key for key in self._failures if key[0] == Kind.DIRECTIVE])
            if self._is_unsaved:
                self._save()
            if not self._submitter.queue and not self._server.lacks_shared_state:
                plan = partial(self._plan_adoption, self._local_directives())
                self._submitter.submit(None, plan, lambda _reply: None)
                self._first_aid.store()
        self._report()

    def _plan_adoption(self, local: list[Key], draft: Draft) -> None:
        others = self._core.members.others
        live = [peer.node_id for peer in others if not peer.failed]
        failed = [peer.node_id for peer in others if peer.failed]
        members = MemberIds(self._core.me.node_id, live, failed)
        self._precedence.plan_adoption(members, local, self._stored_to_share(), draft)

    def _stored_to_share(self) -> dict[Key, bytes | None]:
        """Returns what commands have changed on this node alone, as before its cluster managed itself."""
        stored = {} if self._core.shared.why_unavailable else self._server.host.local_changes.values()
        return {
            key: each
            for key, each in stored.items()
            if key[0] == Kind.USER or as_text(key[1]) in CLIENT_ACCESS
        }

    # Applying

    def _update(self) -> None:
        shared, tracker = self._core.shared, self._precedence.tracker
        tracker.follow(shared.content, self._core.me.node_id, self._current)
        is_loaded = self._data_set.is_loaded
        is_current = shared.is_current and (is_loaded or not self._admission.knows_of_shared_state())
        if not is_current:
            self._admission.begin()
        elif (self._core.members.others or shared.content.version) and not tracker.has_history:
            tracker.caught_up()
        if shared.in_force is not self._content:
            self._take_content()
        if is_current and not shared.content.version:
            self._precedence.file.remove()
        if is_loaded:
            self._save()
            self.sync_libraries()
            self._report()
        if is_current:
            self._admission.end()

    def _take_content(self) -> None:
        before, self._content = self._entries, self._core.shared.in_force
        self._server.host.local_changes.drop_replaced()
        self._reported = None
        entries = self._entries = shared_entries(self._content)
        changed = {key for key, _ in before.items() ^ entries.items()}
        self._unclaimed.intersection_update(entries)
        if DEFAULT_USER in changed and REQUIREPASS in entries:
            changed.add(REQUIREPASS)
        self._server.users.member.set_secrets(self._content.get(*MEMBER_LOGIN).value or b"")
        self._track_aof()
        # A user whose tombstone was dropped for its age stays deleted.
        self._apply(sorted(key for key in changed if key in entries or before[key].value is not None))
        self._track_aof()
        if any(kind == Kind.LIBRARY for kind, _ in changed):
            codes = {key: entry.value for key, entry in entries.items() if key[0] == Kind.LIBRARY}
            self._libraries.want(codes)
            self._report_by_ms = self._world.now_ms() + _LIBRARY_WAIT_MS
        self._log_conflicts()
        self._log_unstored()

    def _apply(self, keys: list[Key]) -> None:
        revoked = set()
        for key in filterfalse(self._server.host.local_changes.has, keys):
            (kind, name), value = key, self._precedence.wanted(self._content, key)
            error = ""
            if kind == Kind.USER:
                if _logins(self._current(key)) - _logins(value):
                    revoked.add(as_text(name))
                if value is None:
                    is_removed = self._server.users.remove(name)
                    if is_removed and self._data_set.is_loaded and not self._submitter.is_sending(key):
                        self._unclaimed.add(key)
                else:
                    self._unclaimed.discard(key)
                    error = self._server.users.define(name, value)
            elif kind == Kind.DIRECTIVE and value is not None and self._data_set.is_loaded:
                error = apply_directive(self._server, self._config_changes, as_text(name), value)
            if error != self._failures.pop(key, "") and error:
                self._log("warning", f"Could not apply the shared {label(key)}: {error}")
            if error:
                self._failures[key] = error
        if any(kind == Kind.USER for kind, _ in keys):
            self._update_sessions()
            self._admission.log_out(revoked)

    def _update_sessions(self) -> None:
        """As in Redis, a client that deletes its own user gets its reply before it is disconnected."""
        authors = [(author, author.close) for author in self._submitter.authors()]
        for author, _ in authors:
            author.close = partial(_close_after_reply, author)
        try:
            self._server.acl_changed()
        finally:
            for author, close in authors:
                author.close = close

    def _current(self, key: Key) -> bytes | None:
        if key[0] == Kind.DIRECTIVE:
            return (
                directive_value(self._server.options, key[1].decode())
                if key in self._precedence.own
                else None
            )
        return (
            user_value(self._server.users.get(key[1])) if key[0] == Kind.USER else self._libraries.code(key)
        )

    def _local_directives(self) -> list[Key]:
        keys = (key for key in self._entries if key[0] == Kind.DIRECTIVE)
        return [key for key in keys if self._current(key) != self._precedence.wanted(self._content, key)]

    def _track_aof(self) -> bool:
        """Records which AOF files lack writes because the AOF is off. Returns whether that has changed."""
        file, sequence = self._precedence.file, self._folder.manifest.base_sequence
        before = file.outdated_aof
        if APPENDONLY in self._core.shared.unstored.entries:
            return False  # A restart turns the AOF on again, and loads it unless there is a newer snapshot.
        if self._data_set.is_loaded and sequence != before:
            file.outdated_aof = None if self._server.options.appendonly else sequence
        return file.outdated_aof != before

    def _save(self) -> None:
        if self._content.version and self._precedence.tracker.has_history:
            self._precedence.file.save(self._saved)

    def _saved(self, error: Exception | None) -> None:
        if error and not self._is_unsaved:
            self._log("warning", f"Could not record this node's own settings: {error_text(error)}")
        self._is_unsaved = error is not None
        if not error:
            self._save()
        self._engine.when_idle(self._report)

    # Reporting

    def _log_conflicts(self) -> None:
        conflicts = set(decision.conflicts(self._precedence.tracker.state, self._content))
        for key, wins in sorted(conflicts - self._logged):
            own = f"The {label(key)} in this node's configuration"
            if is_public(key):
                own += f" ({as_text(self._precedence.own[key])})"
            if wins:
                outcome = "was edited. It applies here, and replaces the shared one once all members have it."
            else:
                outcome = "is overridden by the cluster's shared state. See `starling config diff`."
            self._log("warning", f"{own} {outcome}")
        self._logged = conflicts

    def _log_unstored(self) -> None:
        names = ", ".join(self._core.shared.unstored.names)
        if names and names != self._unstored:
            self._log("warning", f"In force, but not stored until the disks recover: {names}.")
        elif self._unstored and not names:
            self._log("notice", "No shared directive is waiting to be stored any more.")
        self._unstored = names

    def _report(self) -> None:
        if self._precedence.file.is_saving:
            # The report lets the change be answered, so nodes.conf.own must be saved first. A restart must
            # know, for example, that the AOF is outdated.
            return
        failures = self._failures | self._libraries.failures
        if pending := [key for key in self._libraries.outdated() if key not in failures]:
            if self._world.now_ms() < self._report_by_ms:
                return
            if self._server.replication.primary is None:
                failures |= dict.fromkeys(pending, "it applies once the node accepts writes")
        # The report may be cut off, so the newest failures go first: a client may be waiting for those.
        newest = sorted(failures.items(), key=lambda failure: -self._content.get(*failure[0]).version)
        report = SharedApplied(self._content.version, describe_failures(dict(newest)))
        if report != self._reported:
            self._reported = report
            self._core.execute(self._world.now_ms(), report)

    # Called by commands

    def check_request(self, session: Session, spec: CommandSpec, argv: list[bytes]) -> Reply:
        return self._admission.check(session, spec, argv)

    def submit(self, session: Session, plan: Plan, done: Callable[[Reply], None]) -> None:
        self._submitter.submit(session, plan, done)

    def differences(self) -> Iterator[Difference]:
        precedence, failures = self._precedence, self._failures | self._libraries.failures
        conflicts = dict(decision.conflicts(precedence.tracker.state, self._content))
        yield from (Difference(key, "unstored") for key in sorted(self._core.shared.unstored.entries))
        for key in sorted({*self._entries, *conflicts, *failures}):
            if key in failures:
                yield Difference(key, "failed", failures[key])
            elif self._current(key) != precedence.wanted(self._content, key):
                is_stored = key[0] != Kind.DIRECTIVE or self._server.host.local_changes.has(key)
                if key[0] != Kind.LIBRARY or self._libraries.is_own(key):  # Otherwise it is on its way.
                    yield Difference(key, "edited" if is_stored else "local")
            elif key in conflicts:
                detail = as_text(precedence.own[key]) if is_public(key) else ""
                yield Difference(key, "edited" if conflicts[key] else "overridden", detail)

    def has_stated(self, key: Key) -> bool:
        return key in self._precedence.file.written

    def replaced_passwords(self, key: Key) -> list[str]:
        history = former(self._core.shared.content, key)
        return [each[1:] for each in history if each[0] == Part.PASSWORDS and each != NO_PASSWORDS]

    def sync_libraries(self) -> None:
        if self._data_set.is_loaded:
            self._libraries.sync()

    def hold_libraries(self, session: Session, keys: Iterable[Key]) -> None:
        self._libraries.held.setdefault(session.id, set()).update(keys)
        if self._libraries.track_own():
            self._save()
            self._precedence.file.wait(_FINAL_SAVE_MS)

    def release_libraries(self, session: Session) -> None:
        self._libraries.release(session.id)

    def claim(self, key: Key) -> bool:
        is_unclaimed = key in self._unclaimed
        self._unclaimed.discard(key)
        return is_unclaimed

    def take_own_users(self, loaded: Users, text: str) -> Plan:
        before = user_values(self._server.users)
        self._precedence.take_users(self._content, loaded, text)
        self._save()

        def plan(draft: Draft) -> Reply:
            draft.written |= decision.loaded_users(self._precedence.tracker.state, draft.content, before)
            return OK

        return plan

    def reapply_users(self) -> None:
        self._apply([key for key in self._entries if key[0] == Kind.USER])
        self._log_conflicts()

    def _are_passwords_stored(self) -> bool:
        """Shared passwords survive a restart without a saved hash. But files that override an outdated
        password file must go on doing so, or its password would become valid on an empty disk.
        """
        tracker, valid = self._precedence.tracker, set(credentials(self._current(DEFAULT_USER)))
        is_shared = valid == set(credentials(self._content.get(*DEFAULT_USER).value))
        found = tracker.configuration if is_shared and tracker.read_files() else None
        if found is None or not found.options.is_external("requirepass"):
            return False
        external = {password_rule(directive_value(found.options, "requirepass"))}
        return external == valid or external == _logins(evaluate(*found).users[DEFAULT_USER])

    def before_saving(self) -> ServerOptions:
        options, precedence = self._server.options.snapshot(), self._precedence
        found = precedence.tracker.configuration if precedence.tracker.read_files() else None
        for key in {*self._entries, REQUIREPASS} if DEFAULT_USER in self._entries else self._entries:
            is_secret = key[0] == Kind.DIRECTIVE and key in precedence.own and not is_public(key)
            if is_secret and self._current(key) == precedence.wanted(self._content, key):
                name = key[1].decode()
                kept = precedence.own[key] if found is None else directive_value(found.options, name)
                options.assign(name, as_text(kept))
        return options

    def after_saving(self, *, directives: bool, users: bool) -> None:
        kinds, changed = [Kind.DIRECTIVE] * directives + [Kind.USER] * users, {}
        for key, entry in shared_entries(self._core.shared.content).items():
            is_applied = key not in self._failures and (key[0] == Kind.USER or self._data_set.is_loaded)
            if key[0] in kinds and is_applied and key != REQUIREPASS and self._current(key) != entry.value:
                changed[key] = self._current(key)
        password = self._current(REQUIREPASS) or b""
        if DEFAULT_USER in self._entries and credentials(self._current(DEFAULT_USER)) == [
            password_rule(password)
        ]:
            changed[REQUIREPASS] = password
        self._precedence.saved(kinds, changed)
        self._save()
        self._precedence.file.wait(_FINAL_SAVE_MS)
