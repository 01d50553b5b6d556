"""Holds a node's own values, and connects the rules of precedence with its files and its shared changes."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from starling.cluster.core.data.shared_content import Content, Key, Kind
from starling.cluster.node.config.sources import ConfigSources
from starling.cluster.node.runtime.log import Log
from starling.cluster.node.shared import decision, default_user, outdating
from starling.cluster.node.shared.adoption import MemberIds, choose, own_edits, updated_lists
from starling.cluster.node.shared.earlier_rules import replaced_key
from starling.cluster.node.shared.edits import EditTracker
from starling.cluster.node.shared.history import ADOPTED, Replacement, former, history_entry
from starling.cluster.node.shared.own_file import OwnFile
from starling.cluster.node.shared.own_values import (
    Part,
    directive_values,
    fingerprint,
    fingerprints,
    parts_set_by,
    stated_directives,
)
from starling.cluster.node.world import World
from starling.cluster.server.shared.draft import Draft
from starling.cluster.server.shared.entries import (
    DEFAULT_USER,
    REQUIREPASS,
    credentials,
    label,
    shared_entry,
    user_values,
)
from starling.cluster.session.acl.rules import as_text
from starling.cluster.session.acl.users import Users
from starling.cluster.spec.options import ServerOptions, why_not_shared


class Precedence:
    """`own` has the values that the node has loaded, defaults included."""

    def __init__(
        self, world: World, log: Log, options: ServerOptions, content: Content, sources: ConfigSources | None
    ) -> None:
        self._log = log
        self._options = options
        self.file = OwnFile(world, log, f"{options.cluster_config_file}.own")
        if not self.file.exists or self.file.is_from_1_0:
            self.file.all_channels = options.acl_pubsub_default == "allchannels"
        self.own = directive_values(options)
        self.tracker = EditTracker(world, self.file, sources, content, self.own)
        stated = stated_directives(options if sources is None else sources.started)
        self._log_missing(content, self.tracker.start(Kind.DIRECTIVE, stated))

    def take_users(self, content: Content, users: Users, acl_text: str) -> None:
        """Takes the node's own users, at startup and after ACL LOAD."""
        is_start = DEFAULT_USER not in self.own
        stated = self.tracker.parse_users(self._options, acl_text)
        for key in [key for key in self.own if key[0] == Kind.USER]:
            del self.own[key]
        self.own |= user_values(users)
        if is_start:
            self._log_missing(content, self.tracker.start(Kind.USER, stated))
        else:
            self.tracker.load_users(stated)

    def _log_missing(self, content: Content, keys: list[Key]) -> None:
        for key in keys:
            if shared_entry(content, key) and self.wanted(content, key) is not None:
                text = f"The {label(key)} was removed from this node's configuration, but is still shared."
                self._log("warning", text)

    def has_password(self) -> bool:
        self.tracker.read_files()
        written = (self.file.written.get(key, {}) for key in default_user.sources(DEFAULT_USER))
        is_written = any(map(default_user.has_passwords, written))
        return is_written or credentials(self.own[DEFAULT_USER]) != [b"nopass"]

    def was_replaced(self, content: Content, key: Key, password: bytes) -> bool:
        return fingerprint(Part.PASSWORDS, password) in former(content, key)

    def saved(self, kinds: list[Kind], changed: dict[Key, bytes | None]) -> None:
        """Called when the node has written its files. Its `changed` values become edits."""
        for key in self.tracker.saved(kinds, changed):
            if (value := changed[key]) is None:
                self.own.pop(key, None)
            else:
                self.own[key] = value
        self.file.has_new_dates = True

    def wanted(self, content: Content, key: Key) -> bytes | None:
        return decision.wanted(self.tracker.state, content, key)

    def plan_adoption(
        self, members: MemberIds, local: Iterable[Key], stored: Mapping[Key, bytes | None], draft: Draft
    ) -> None:
        """Adds to `draft` the edits that all other live members have too. The changes that commands have
        `stored` on this node count as edits. Also updates this node's list of its remaining edits and of the
        directives that `local` commands have changed.
        """
        edits = {**own_edits(self.tracker.state, draft.content, members), **stored}
        if REQUIREPASS in edits or (edits and members.failed):
            self.tracker.read_files()  # Only then does the choice depend on edits that are not loaded.
        adopted, tokens = choose(self.tracker.state, draft.content, members, edits)
        for key in adopted:
            name, value = as_text(key[1]), edits[key]
            if key[0] == Kind.USER or value is None or key in stored:
                draft.written[key] = value
            elif not why_not_shared(name, as_text(value)):
                draft.set_directives({name: as_text(value)})
        if draft.written:
            draft.written[ADOPTED] = members.me.encode()
        draft.written |= updated_lists(draft.content, members, local, tokens)

    def record_replaced(self, draft: Draft, key: Key, in_force: bytes | None) -> None:
        """Adds to the history what the draft's value for `key` replaces."""
        own, is_adopted = self.tracker.state, ADOPTED in draft.written
        for each in default_user.sources(key):
            if draft.content.get(*replaced_key(each)).value is not None:
                draft.written[replaced_key(each)] = None  # The history that is written below supersedes it.
        new, current = fingerprints(key, draft.written[key]), fingerprints(key, in_force)
        earlier = [*outdating.replaced_on_author(own, key, current, new, is_adopted=is_adopted)]
        set_parts = outdating.overridden(own, key, current).union(
            *map(parts_set_by, draft.rules.get(key, ()))
        )
        is_stated = key == DEFAULT_USER or (key in own.written and key in own.values)
        change = Replacement(key, new, current, earlier, set_parts, is_stated, is_adopted)
        draft.written |= history_entry(draft.content, change)
