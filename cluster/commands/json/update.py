# cython: infer_types=True
"""One write to the values that a path matches.

A command makes all its checks before its first change, so that an error changes nothing. It then changes the
matches one after the other, by their locations, as Redis does. Either server can therefore be the other's
replica.
"""

from __future__ import annotations

from starling.cluster.commands.json.access import (
    NO_SUCH_KEY,
    check_size,
    depth_max,
    is_limited,
    lookup,
    no_such_path,
)
from starling.cluster.server.context import Context
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.json.branch import Node, size_of, text_of
from starling.cluster.store.json.document import Document, Match, new_match
from starling.cluster.store.json.nodes import kind_of, with_child, without
from starling.cluster.store.json.path import Path, parse_path, portable_path
from starling.cluster.store.json.selection import select
from starling.cluster.store.values.signals import handle_signals
from starling.protocol.resp.types import Reply


def begin_update(ctx: Context, key: bytes, path: bytes) -> Update:
    """Starts a write to a document that must exist."""
    document = lookup(ctx, key, writes=True)
    if document is None:
        raise CommandError(NO_SUCH_KEY)
    return new_update(ctx, key, document, path)


def new_update(ctx: Context, key: bytes, document: Document, path: bytes) -> Update:
    update = Update.__new__(Update)
    update.ctx, update.key, update.document = ctx, key, document
    update.path = parse_path(path, is_limited(ctx))
    update.matches = update.targets = select(document, update.path.steps, is_limited(ctx), locates=True)
    update.kind, update.changed, update.argv = "", [], ctx.argv
    update.is_stale, update.is_portable = False, update.path.is_portable
    return update


def whole_write(key: bytes, document: Document) -> list[bytes]:
    return [b"JSON.SET", key, b"$", document.text()]


class Update:
    """`targets` are the `matches` that the command applies to, which have the right `kind` if it needs one.

    Once the update `is_stale`, the document may have changed under them. Unless it `is_portable`, a replica
    might give the request another effect. It then gets `argv` once for each of the `changed` values, with a
    path to that value alone.
    """

    ctx: Context
    key: bytes
    document: Document
    path: Path
    matches: list[Match]
    targets: list[Match]
    kind: str
    changed: list[Match]
    argv: list[bytes]
    is_stale: bool
    is_portable: bool

    def require(self, kind: str, complaint: bytes) -> None:
        """Limits the targets to one kind of value. With a `complaint`, a legacy path must match one."""
        self.kind, self.targets = kind, []
        for match in self.matches:
            if kind_of(match.node) == kind:
                self.targets.append(match)
        if complaint and self.path.is_legacy and not self.targets:
            raise no_such_path(self.path.text, complaint)

    def check_growth(self, size: int, depth: int) -> None:
        """Raises CommandError unless the document can grow by `size` bytes, and each target by `depth`
        levels.
        """
        if is_limited(self.ctx):
            check_size(size_of(self.document.root) + size, "document")
        for match in self.targets:
            if depth and match.depth + depth > depth_max(self.ctx):
                raise CommandError("ERR recursion limit exceeded")

    def reaches(self, match: Match) -> bool:
        """Updates a target, and returns False if an earlier change has removed it, or changed its kind."""
        if not self.is_stale:
            return True
        if self.document.refresh(match) and (not self.kind or kind_of(match.node) == self.kind):
            return True
        self.is_portable = False  # RedisJSON 2.8 can crash on such a target.
        return False

    def replace(self, match: Match, node: Node) -> None:
        self.document.replace(match, node)
        self._record(match)

    def add(self, parent: Match, name: bytes, value: bytes) -> None:
        self.document.replace(parent, with_child(parent.node, name, value))
        self._record(new_match(parent, name, value))

    def remove(self, match: Match) -> None:
        if match.parent is not None and self.reaches(match.parent):
            self.document.replace(match.parent, without(match.parent.node, match.key))
            self._record(match)

    def _record(self, match: Match) -> None:
        self.changed.append(match)
        self.is_stale = self.is_stale or self.path.may_overlap
        if not len(self.changed) & 0xFF:
            handle_signals()

    def finish(self, event: bytes) -> None:
        """Reports the change, if there was one."""
        if self.changed:
            self.ctx.changed(self.key, event)
            if not self.is_portable and self.ctx.propagates():
                self.ctx.propagate_instead(self.effects() or [whole_write(self.key, self.document)])

    def effects(self) -> list[list[bytes]]:
        """Returns portable commands for the changes, or none if the whole document must be sent instead.

        Without `argv`, they set the results.
        """
        commands, spare = [], size_of(self.document.root) + 1024
        for match in self.changed:
            path = portable_path(match.location())
            if path is None or spare < 0:
                return []
            argv = self.argv or [b"JSON.SET", self.key, path, text_of(match.node)]
            commands.append([argv[0], self.key, path, *argv[3:]])
            spare -= sum(map(len, commands[-1]))
            handle_signals()
        return commands

    def reply(self, results: list[Reply]) -> Reply:
        """Returns the reply for the targets' results. A legacy path gets only the last."""
        return results[-1] if self.path.is_legacy else self.by_match(results)

    def by_match(self, results: list[Reply]) -> list[Reply]:
        """Returns the targets' results, with None for each other match."""
        if len(results) == len(self.matches):
            return results
        by_target = dict(zip(self.targets, results, strict=True))
        return list(map(by_target.get, self.matches))
