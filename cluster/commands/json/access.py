# cython: infer_types=True
"""What all JSON commands share: their declaration, the lookup of a document, and the limits on a request."""

from __future__ import annotations

from functools import partial

from starling.cluster.server.context import Context
from starling.cluster.session.session import Kind
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.json.document import Document
from starling.cluster.store.json.parser import DEPTH_MAX, STORED_DEPTH_MAX, Parsed, parse

NO_SUCH_KEY = "ERR could not perform this operation on a key that doesn't exist"
NOT_AN_INTEGER = "Couldn't parse as integer"

_BYTES_MAX = 512 * 1024 * 1024
_PRIMARY = Kind.PRIMARY

_json_command = partial(
    command,
    group="json",
    since="8.0.0",
    complexity="O(N) where N is the size of the values that the path visits, and of those in the request.",
)
reading = partial(_json_command, flags="READONLY", keys="RO ACCESS")
writing = partial(_json_command, flags="WRITE DENYOOM", keys="RW ACCESS UPDATE")


def lookup(ctx: Context, key: bytes, writes: bool) -> Document | None:
    """Returns the document at a key, or None if the key is missing."""
    try:
        return ctx.db.typed_for_write(key, Document) if writes else ctx.db.typed(key, Document)
    except CommandError:
        raise CommandError("Existing key has wrong Redis type") from None


def is_limited(ctx: Context) -> bool:
    """Whether the limits on requests apply. A write that another server has executed must not fail here."""
    return ctx.client.kind is not _PRIMARY


def depth_max(ctx: Context) -> int:
    return DEPTH_MAX if is_limited(ctx) else STORED_DEPTH_MAX


def parse_value(ctx: Context, text: bytes) -> Parsed:
    """Parses a value that is to be stored."""
    return parse(text, depth_max(ctx), is_strict=False)


def parse_operand(text: bytes) -> bytes:
    """Returns the compact text of an increment, a suffix or a value to search for."""
    return parse(text, DEPTH_MAX, is_strict=True).text


def check_size(size: int, what: str) -> None:
    """Refuses a document or reply beyond 512 MB, which a short request could ask for by repeating a value."""
    if size > _BYTES_MAX:
        raise CommandError(f"ERR the JSON {what} would exceed 512 MB")


def no_such_path(path: bytes, alternative: bytes) -> CommandError:
    """Returns the error for a legacy path without a usable match."""
    message = b"ERR Path '%b' does not exist%b" % (path, alternative and b" or " + alternative)
    return CommandError(message.replace(b"\r", b" ").replace(b"\n", b" "))


def wrong_type(expected: str, found: str) -> CommandError:
    message = f"WRONGTYPE wrong type of path value - expected {expected} but found {found}"
    return CommandError(message.replace("\r", " ").replace("\n", " "))


def wrong_arity(ctx: Context) -> CommandError:
    return CommandError(b"ERR wrong number of arguments for '%b' command" % ctx.argv[0].lower())
