"""FT.SUGADD, FT.SUGGET, FT.SUGDEL and FT.SUGLEN.

These work on one key and no index. So they have a group of their own, which is routed like any data type.
"""

from __future__ import annotations

from array import array
from functools import partial

import starling.cluster.store.suggestions.value_type  # noqa: F401 - importing it declares the type
from starling.cluster.commands.arguments import float64, integer
from starling.cluster.server.context import Context
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.suggestions.completion import completions
from starling.cluster.store.suggestions.dictionary import Dictionary, decoded, is_storable, unpacked
from starling.protocol.resp.types import Reply

_LABELS = {b"PAYLOAD": "Invalid payload", b"MAX": "MAX"}

_command = partial(command, group="suggestion", acl="SEARCH", since="8.0.0", complexity="O(log N)")


def _options(args: tuple[bytes, ...], flags: bytes, valued: bytes, unknown: bytes) -> dict[bytes, bytes]:
    """Parses flags and one option with a value. `unknown` is the error for any other argument."""
    found, rest = {}, iter(args)
    for arg in rest:
        if (name := arg.upper()) != valued and name not in flags.split():
            raise CommandError(unknown % arg[:128].replace(b"\r", b" ").replace(b"\n", b" "))
        if (value := next(rest, None) if name == valued else b"") is None:
            raise CommandError(f"{_LABELS[name]}: Expected an argument, but none provided")
        found[name] = value
    return found


@_command(
    "FT.SUGADD", "key string score:double [INCR] [PAYLOAD payload]", flags="WRITE DENYOOM", keys="RW UPDATE"
)
def sugadd(ctx: Context, key: bytes, string: bytes, score: bytes, *args: bytes) -> Reply:
    """Adds a string to a suggestion dictionary, or changes its score, and returns the number of strings."""
    options = _options(args, b"INCR", b"PAYLOAD", b"Unknown argument `%b`")
    dictionary = ctx.db.typed_for_write(key, Dictionary)
    [weight] = array("f", [float64(score, "ERR invalid score")])
    if dictionary is None:
        ctx.db.put(key, dictionary := Dictionary({}))
    text, payload = string.partition(b"\0")[0], options.get(b"PAYLOAD", b"")
    # RediSearch sends the requests that it ignores to its replicas, so they must not fail here.
    is_ignored = not weight or not is_storable(text)
    if not is_ignored and not dictionary.root.add(text, weight, payload, increments=b"INCR" in options):
        raise CommandError("ERR resulting score is not a number (NaN)")
    ctx.changed(key, b"ft.sugadd")
    return dictionary.root.count


@_command(
    "FT.SUGGET",
    "key prefix [FUZZY] [WITHSCORES] [WITHPAYLOADS] [MAX max:integer]",
    flags="READONLY",
    keys="RO ACCESS",
    complexity="O(M) where M is the number of strings with the prefix.",
)
def sugget(ctx: Context, key: bytes, prefix: bytes, *args: bytes) -> Reply:
    """Returns the best completions of a prefix from a suggestion dictionary."""
    if len(prefix) >= 200:
        raise CommandError("Invalid query length")
    options = _options(args, b"FUZZY WITHSCORES WITHPAYLOADS", b"MAX", b"Unrecognized argument: %b")
    limit = integer(options.get(b"MAX", b"5"), "MAX: Could not convert argument to expected type")
    if not 0 < limit < 1 << 32:
        raise CommandError("MAX: Value is outside acceptable bounds")
    if (dictionary := ctx.db.typed(key, Dictionary)) is None:
        return None
    if len(decoded(prefix)) >= 100:
        raise CommandError("Invalid query")
    reply: list[Reply] = []
    for entry, rank in completions(dictionary.root, prefix, limit, is_fuzzy=b"FUZZY" in options):
        text, payload = unpacked(entry)
        reply.append(text)
        if b"WITHSCORES" in options:
            reply.append(rank)
        if b"WITHPAYLOADS" in options:
            reply.append(payload or None)
    return reply


@_command("FT.SUGDEL", "key string", flags="WRITE", keys="RW DELETE")
def sugdel(ctx: Context, key: bytes, string: bytes) -> Reply:
    """Deletes a string from a suggestion dictionary. An empty dictionary is kept."""
    dictionary, text = ctx.db.typed_for_write(key, Dictionary), string.partition(b"\0")[0]
    if dictionary is None or not is_storable(text) or not dictionary.root.remove(text):
        return 0
    ctx.changed(key, b"ft.sugdel")
    return 1


@_command("FT.SUGLEN", "key", flags="READONLY", keys="RO", complexity="O(1)")
def suglen(ctx: Context, key: bytes) -> Reply:
    """Returns the number of strings in a suggestion dictionary."""
    dictionary = ctx.db.typed(key, Dictionary)
    return 0 if dictionary is None else dictionary.root.count
