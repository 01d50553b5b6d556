"""The OBJECT subcommands, which report a key's encoding, reference count and LRU or LFU data."""

from __future__ import annotations

from starling.cluster.commands.helptext import help_of
from starling.cluster.commands.keys.generic import lookup_no_touch
from starling.cluster.commands.keys.listpacks import counts_as_listpack
from starling.cluster.server.context import Context
from starling.cluster.spec.command import command, container
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.frequency import frequency, is_lfu_policy
from starling.cluster.store.key_entry import access_of, string_size, value_in
from starling.cluster.store.values.string import is_integer, string_encoding
from starling.cluster.store.values.types import Value
from starling.protocol.resp.types import Reply

SHARED_INTEGERS = 10_000
_SHARED_DIGITS_MAX = 4
SHARED_REFERENCES = (1 << 31) - 1

_POLICY_SWITCH_NOTE = (
    "Please note that when switching between policies at runtime"
    " LRU and LFU data will take some time to adjust."
)
_FREQUENCY_UNKNOWN = (
    "ERR An LFU maxmemory policy is not selected, access frequency not tracked. " + _POLICY_SWITCH_NOTE
)
_IDLE_TIME_UNKNOWN = "ERR An LFU maxmemory policy is selected, idle time not tracked. " + _POLICY_SWITCH_NOTE

TIPS = ("nondeterministic_output",)

container("OBJECT", "Inspects how keys are stored", group="generic", since="2.2.3")


@command(
    "OBJECT ENCODING",
    "key",
    group="generic",
    since="2.2.3",
    flags="READONLY",
    keys="RO",
    tips=TIPS,
)
def object_encoding(ctx: Context, key: bytes) -> Reply:
    """Returns the encoding of a key's value."""
    entry = lookup_no_touch(ctx, key, notifies=False)
    return None if entry is None else encoding(ctx, value_in(entry)).encode()


@command(
    "OBJECT FREQ",
    "key",
    group="generic",
    since="4.0.0",
    flags="READONLY",
    keys="RO",
    tips=TIPS,
)
def object_freq(ctx: Context, key: bytes) -> Reply:
    """Returns a key's LFU counter, which is logarithmic."""
    return _frequency(ctx, key)


def _frequency(ctx: Context, key: bytes) -> int | None:
    entry = lookup_no_touch(ctx, key, notifies=False)
    if entry is None:
        return None
    options = ctx.server.options
    if not is_lfu_policy(options.maxmemory_policy):
        raise CommandError(_FREQUENCY_UNKNOWN)
    return frequency(entry, ctx.clock.monotonic_ms(), options.lfu_decay_time)


@command(
    "OBJECT IDLETIME",
    "key",
    group="generic",
    since="2.2.3",
    flags="READONLY",
    keys="RO",
    tips=TIPS,
)
def object_idletime(ctx: Context, key: bytes) -> Reply:
    """Returns the seconds since a key was last accessed."""
    return _idle_seconds(ctx, key)


def _idle_seconds(ctx: Context, key: bytes) -> int | None:
    entry = lookup_no_touch(ctx, key, notifies=False)
    if entry is None:
        return None
    if is_lfu_policy(ctx.server.options.maxmemory_policy):
        raise CommandError(_IDLE_TIME_UNKNOWN)
    return max(0, ctx.clock.monotonic_ms() - access_of(entry)) // 1000


@command(
    "OBJECT REFCOUNT",
    "key",
    group="generic",
    since="2.2.3",
    flags="READONLY",
    keys="RO",
    tips=TIPS,
)
def object_refcount(ctx: Context, key: bytes) -> Reply:
    """Returns a value's reference count; small integers are reported as shared."""
    entry = lookup_no_touch(ctx, key, notifies=False)
    if entry is None:
        return None
    return references(value_in(entry)) if 0 < string_size(entry) <= _SHARED_DIGITS_MAX else 1


def references(value: Value) -> int:
    """Returns the reference count that Redis would report: INT_MAX for a shared integer, otherwise 1."""
    shared = type(value) is bytes and is_integer(value) and 0 <= int(value) < SHARED_INTEGERS
    return SHARED_REFERENCES if shared else 1


@command("OBJECT HELP", group="generic", since="6.2.0", flags="LOADING STALE")
def object_help(_ctx: Context) -> Reply:
    """Lists the OBJECT subcommands."""
    return help_of("OBJECT")


def encoding(ctx: Context, value: Value) -> str:
    """Returns the name that OBJECT ENCODING reports for a value."""
    if isinstance(value, (bytes, bytearray)):
        return string_encoding(value)
    name = value.encoding()
    if name in ("quicklist", "hashtable") and counts_as_listpack(value, ctx.server.options):
        return "listpack"
    return name
