# cython: infer_types=True
"""The commands that store values: JSON.SET, JSON.MSET and JSON.MERGE."""

from __future__ import annotations

from starling.cluster.commands.json.access import is_limited, lookup, parse_value, writing, wrong_arity
from starling.cluster.commands.json.update import Update, new_update, whole_write
from starling.cluster.commands.tokens import is_option
from starling.cluster.server.context import Context
from starling.cluster.spec.errors import SYNTAX, CommandError
from starling.cluster.store.json.branch import size_of
from starling.cluster.store.json.document import Document
from starling.cluster.store.json.nodes import child, kind_of, merged
from starling.cluster.store.json.parser import Parsed
from starling.cluster.store.json.path import is_root
from starling.cluster.store.json.selection import select
from starling.protocol.resp.types import OK, Reply

_NOT_AT_THE_ROOT = "ERR new objects must be created at the root"


@writing("JSON.SET", "key path value [condition={NX | XX}]")
def json_set(ctx: Context, key: bytes, path: bytes, value: bytes, *options: bytes) -> Reply:
    """Sets the values at a path, adds a member to an object, or creates a document."""
    return _set(ctx, key, path, value, options, merges=False)


@writing("JSON.MERGE", "key path value", arity=-4)
def json_merge(ctx: Context, key: bytes, path: bytes, value: bytes, *options: bytes) -> Reply:
    """Applies a JSON Merge Patch to the values at a path."""
    return _set(ctx, key, path, value, options, merges=True)


@writing("JSON.MSET", "triplet={key path value}+")
def json_mset(ctx: Context, *args: bytes) -> Reply:
    """Sets values in several documents at once."""
    if len(args) % 3:
        raise wrong_arity(ctx)
    return _mset(ctx, args)


def _condition(ctx: Context, options: tuple[bytes, ...], merges: bool) -> bytes:
    """Returns b"nx", b"xx" or b""."""
    condition, at = b"", 0
    while at < len(options):
        if is_option(options[at], b"format"):
            at += 1
            if at == len(options):
                raise wrong_arity(ctx)
            if options[at] not in (b"STRING", b"JSON"):
                raise CommandError("ERR wrong format")
        elif not condition and not merges and options[at].lower() in (b"nx", b"xx"):
            condition = options[at].lower()
        else:
            raise CommandError(SYNTAX)
        at += 1
    return condition


def _set(
    ctx: Context, key: bytes, path: bytes, text: bytes, options: tuple[bytes, ...], merges: bool
) -> Reply:
    condition = _condition(ctx, options, merges)
    document = lookup(ctx, key, writes=True)
    value, event = parse_value(ctx, text), b"json.merge" if merges else b"json.set"
    if document is None or (is_root(path) and not merges):
        if condition == (b"xx" if document is None else b"nx"):
            return None
        if not is_root(path):
            raise CommandError(_NOT_AT_THE_ROOT)
        ctx.db.replace_value(key, Document(value.text))
        ctx.changed(key, event)
        return OK
    update = new_update(ctx, key, document, path)
    name = _choose_targets(update, condition)
    _check_growth(update, name, value, 0, merges)
    _store(update, name, value.text, merges)
    update.finish(event)
    return OK if update.changed else None


def _choose_targets(update: Update, condition: bytes) -> bytes:
    """Returns b"" if the targets are to be replaced, or else the name of the member to add to them."""
    if condition == b"xx" or (update.matches and not condition):
        return b""
    for step in update.path.steps:
        if not isinstance(step, (bytes, int)):
            raise CommandError("Err wrong static path")
    if update.matches:
        update.targets = []
        return b""
    name = update.path.steps[-1]
    if not isinstance(name, bytes):
        raise CommandError("ERR array index out of range")
    update.targets = select(update.document, update.path.steps[:-1], is_limited(update.ctx), locates=True)
    return name


def _check_growth(update: Update, name: bytes, value: Parsed, size: int, merges: bool) -> int:
    """Checks the limits for a write that follows a growth by `size` bytes, and returns the growth with it."""
    replaces = not (name or merges or update.path.may_overlap)
    for match in update.targets:
        size += max(0, len(name) + 2 + len(value.text) - (size_of(match.node) if replaces else 0))
    update.check_growth(size, value.depth + 1 if name else value.depth)
    return size


def _store(update: Update, name: bytes, value: bytes, merges: bool) -> None:
    for match in update.targets:
        if not update.reaches(match):
            continue
        if not name:
            update.replace(match, merged(match.node, value) if merges else value)
        elif kind_of(match.node) == "object" and not (
            update.is_stale and child(match.node, name) is not None
        ):
            update.add(match, name, value)


def _mset(ctx: Context, args: tuple[bytes, ...]) -> Reply:
    """As in Redis, each path refers to the document as it was before the command."""
    planned, growth, has_effects = [], 0, False
    for at in range(0, len(args), 3):
        key, path = args[at], args[at + 1]
        document, update, name = lookup(ctx, key, writes=True), None, b""
        if not is_root(path):
            if document is None:
                raise CommandError(_NOT_AT_THE_ROOT)
            update = new_update(ctx, key, document, path)
            name = _choose_targets(update, b"")
        value = parse_value(ctx, args[at + 2])
        if update is not None:
            growth = _check_growth(update, name, value, growth, merges=False)
            has_effects = ctx.propagates()  # One write may remove the target of a later one.
        planned.append((key, update, name, value.text))
    written: dict[bytes, Document] = {}
    effects, sent_whole = [], set()
    for key, update, name, text in planned:
        argv = [b"JSON.SET", key, b"$", text]
        if update is None:
            written[key] = Document(text)
            ctx.db.replace_value(key, written[key])
        else:
            if ctx.db.ledger is not None:
                ctx.db.report_change(key)
            update.is_stale, update.argv = key in written, argv
            update.document = written.setdefault(key, update.document)
            _store(update, name, text, merges=False)
        if update is None or update.changed:
            ctx.changed(key, b"json.mset")
            if has_effects and key not in sent_whole:
                commands = [argv] if update is None else update.effects()
                effects.extend(commands)
                if not commands:
                    sent_whole.add(key)
    if effects or sent_whole:
        effects.extend([whole_write(key, written[key]) for key in sorted(sent_whole)])
        ctx.propagate_instead(effects)
    return OK
