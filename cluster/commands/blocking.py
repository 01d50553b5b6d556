"""Helpers for blocking commands: argument parsing and wait_for(), which blocks the client.

    def attempt(key: bytes) -> Reply:
        return ...  # the reply now that `key` has changed, or LATER to stay blocked

    @command("BLPOP", ...)
    def blpop(ctx: Context, *args: bytes) -> Reply:
        deadline_ms = timeout_s(ctx, args[-1])
        ...  # reply immediately if an element is available
        return wait_for(ctx, keys, attempt, kind=List, deadline_ms=deadline_ms)

`attempt(key)` runs outside any request, on the same ctx, after the request (or the whole EXEC or script) that
changed the key. It runs once per change, and clients blocked on a key are tried in arrival order.

- If `kind` is a class, `attempt` runs only while the key holds that type, so it needs no type check.
- If `kind` is None, it runs on every change, including deletion and a change of type. XREADGROUP needs this
  to report those cases to its client.
- The request first passes the ACL, slot, memory and other checks again, since it may have waited for long.
- If it raises CommandError, the client gets the error and is unblocked.
- It must propagate its effect with ctx.propagate_instead() (BLPOP propagates LPOP). With ctx.changed() alone,
  the blocking command itself would be propagated.

Every ctx.changed() marks the key as ready, so writers need no extra call. Commands cannot block inside EXEC,
a script or the replication stream; there wait_for() returns `in_exec` immediately.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from starling.cluster.commands.long_doubles import long_double
from starling.cluster.commands.tokens import int64, int64_between, is_option
from starling.cluster.server.context import Context
from starling.cluster.session.waiters import Waiter
from starling.cluster.spec.errors import SYNTAX, CommandError
from starling.cluster.store.values.list import List
from starling.cluster.store.values.sorted_set import SortedSet
from starling.cluster.store.values.string import INT64_MAX
from starling.protocol.resp.types import LATER, NULL_ARRAY, Reply

NOT_A_FLOAT_TIMEOUT = "ERR timeout is not a float or out of range"
NOT_AN_INTEGER_TIMEOUT = "ERR timeout is not an integer or out of range"
NEGATIVE_TIMEOUT = "ERR timeout is negative"
TIMEOUT_OUT_OF_RANGE = "ERR timeout is out of range"

_INT64_MAX = INT64_MAX
_EXACT_DIGITS = 15
"""A timeout of this many digits can be converted to milliseconds without rounding or overflow."""


def timeout_s(ctx: Context, text: bytes) -> int:
    """Converts a timeout in seconds to a monotonic deadline (0: never). Raises CommandError."""
    if len(text) <= _EXACT_DIGITS and text.isdigit() and (len(text) == 1 or text[0] != ord("0")):
        return _deadline(ctx, 1000 * int64(text))
    number = long_double(text, NOT_A_FLOAT_TIMEOUT)
    if number is None:
        raise CommandError(NEGATIVE_TIMEOUT if text.startswith(b"-") else TIMEOUT_OUT_OF_RANGE)
    mantissa, scale = number
    # Round up, so that the timeout never fires early.
    left_ms = -(-1000 * mantissa >> scale) if scale > 0 else 1000 * mantissa << -scale
    if left_ms > _INT64_MAX:
        raise CommandError(TIMEOUT_OUT_OF_RANGE)
    return _deadline(ctx, -1 if left_ms < 0 else left_ms)


def timeout_ms(ctx: Context, text: bytes) -> int:
    """Converts a timeout in milliseconds to a monotonic deadline (0: never). Raises CommandError."""
    return _deadline(ctx, int64(text, NOT_AN_INTEGER_TIMEOUT))


def _deadline(ctx: Context, left_ms: int) -> int:
    if left_ms < 0:
        raise CommandError(NEGATIVE_TIMEOUT)
    if left_ms > _INT64_MAX - ctx.clock.monotonic_ms():
        raise CommandError(TIMEOUT_OUT_OF_RANGE)
    return ctx.clock.monotonic_ms() + left_ms if left_ms else 0


def wait_for(
    ctx: Context,
    keys: Sequence[bytes],
    attempt: Callable[[bytes], Reply],
    *,
    kind: type | None,
    deadline_ms: int,
    in_exec: Reply = NULL_ARRAY,
    grows: bool = False,
) -> Reply:
    """Blocks the client until one of `keys` can serve it, and returns LATER, the marker for "no reply yet".
    Inside EXEC or a script, blocking is impossible, so `in_exec` is returned instead.

    `attempt(key)` is called when a key changes and holds the type `kind` (None: any). It returns the reply,
    or LATER to stay blocked. For lists and sorted sets, only the creation of the key counts as a change,
    unless `grows` is set. On timeout the client gets a null array.
    """
    server = ctx.server
    if server.runner.is_nested():
        return in_exec
    wants_new = kind in (List, SortedSet) and not grows
    server.waiters.add(
        Waiter(ctx.session, ctx.db.index, tuple(keys), _null_array, attempt, kind, deadline_ms, wants_new)
    )
    server.update_keyspace_hooks()
    return LATER


def _null_array() -> Reply:
    return NULL_ARRAY


def pop_or_block(
    ctx: Context,
    kind: type,
    pop_first: Callable[[Context, tuple[bytes, ...], bool, int, bytes], Reply],
    keys: tuple[bytes, ...],
    is_first_side: bool,
    count: int,
    timeout: bytes,
) -> Reply:
    """Runs BLPOP, BZMPOP or a similar command. `pop_first` returns LATER while none of the keys exists."""
    deadline_ms = timeout_s(ctx, timeout)
    reply = pop_first(ctx, keys, is_first_side, count, b"")
    if reply is not LATER:
        return reply
    attempt = partial(pop_first, ctx, keys, is_first_side, count)
    return wait_for(ctx, keys, attempt, kind=kind, deadline_ms=deadline_ms)


def parse_mpop_args(
    numkeys: bytes, args: tuple[bytes, ...], side: bytes, other_side: bytes
) -> tuple[tuple[bytes, ...], bool, int]:
    """Parses the arguments of LMPOP, ZMPOP or their blocking forms into (keys, whether to pop from `side`,
    count). The sides are the keywords LEFT and RIGHT, or MIN and MAX. Raises CommandError.
    """
    size = int64_between(numkeys, 1, _INT64_MAX, "ERR numkeys should be greater than 0")
    if size >= len(args):
        raise CommandError(SYNTAX)
    is_first_side = is_option(args[size], side)
    if not is_first_side and not is_option(args[size], other_side):
        raise CommandError(SYNTAX)
    count, option_count = 1, len(args) - size - 1
    if option_count:
        if option_count == 1 or not is_option(args[size + 1], b"count"):
            raise CommandError(SYNTAX)
        count = int64_between(args[size + 2], 1, _INT64_MAX, "ERR count should be greater than 0")
        if option_count > 2:
            raise CommandError(SYNTAX)
    return args[:size], is_first_side, count
